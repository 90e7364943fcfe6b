import { readFileSync } from 'node:fs';
import { project } from './driver.ts';

test("the README's example is a module that folds orders", () => {
  const readme = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8');
  const code = /^```js\n(.*?)^```/ms.exec(readme)![1]!;
  const { projections } = new Function(code.replace('export default', 'return'))();
  const events = ['placed a', 'placed b', 'paid a', 'placed a', 'paid c'].map((text) => text.split(' '));
  const records = events.map(([type, order]) => ({ type, order }));
  expect(project(projections, records)).toEqual({ order: { a: { status: 'paid' }, b: { status: 'open' } } });
});
