import { serverQueryTests, sqliteQueryTest } from './random-queries.ts';

sqliteQueryTest(80);
serverQueryTests({ postgres: 12, dynamodb: 8 });
