import { livesWithoutDocuments } from './without-documents.ts';

test(
  'TOT-4: a table without documents counts, is verified and erased, and gets them back',
  () => livesWithoutDocuments(),
  180_000,
);
