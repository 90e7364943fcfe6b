import { randomQueryTests } from './random-queries.ts';

// Every third seed has a split table. The release check has more seeds.
randomQueryTests({ sqlite: 15, postgres: 3, dynamodb: 3 });
