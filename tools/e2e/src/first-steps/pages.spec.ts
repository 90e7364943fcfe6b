import { stepsOfPage } from '@tidemark/tools-services';
import { root } from '../testing/root.ts';
import { IN_CONTAINERS, IN_THE_GATE, pagesWithSteps } from './pages.ts';

test('the pages that a test runs by name have first steps', () => {
  expect(pagesWithSteps()).toEqual(expect.arrayContaining([...IN_THE_GATE, ...IN_CONTAINERS]));
});

test.each([
  ['a command after a start, which keeps the terminal busy', /\b(npm|tidemark) start\n./],
  ['a comment, which an interactive zsh passes on as arguments', /(^|\s)# /],
])('first steps can be pasted: no block has %s', (_what, pattern) => {
  const places = pagesWithSteps().flatMap((page) =>
    stepsOfPage(root, page)
      .filter(({ commands }) => pattern.test(commands))
      .map(({ line }) => `${page}:${line}`),
  );
  expect(places).toEqual([]);
});
