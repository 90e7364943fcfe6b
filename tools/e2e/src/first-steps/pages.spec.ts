import { stepsOfPage } from '@tidemark/tools-services';
import { root } from '../testing/root.ts';
import { guidesAndOthers, NOT_GUIDES, pagesWithSteps } from './pages.ts';

test('every guide has a block "sh first-steps"', () => {
  const withSteps = pagesWithSteps();
  expect(guidesAndOthers().filter((page) => !withSteps.includes(page))).toEqual([...NOT_GUIDES].sort());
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
