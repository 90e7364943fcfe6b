import { sqliteQueryTest } from './random-queries.ts';

// Every third seed has a split table. The release check has more seeds, and the other stores.
sqliteQueryTest(6);
