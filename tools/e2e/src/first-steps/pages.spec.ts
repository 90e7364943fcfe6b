import { guidesAndOthers, NOT_GUIDES, pagesWithSteps } from './pages.ts';

test('every guide has a block "sh first-steps"', () => {
  const withSteps = pagesWithSteps();
  expect(guidesAndOthers().filter((page) => !withSteps.includes(page))).toEqual([...NOT_GUIDES].sort());
});
