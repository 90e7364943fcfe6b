import { randomQueryTests } from './random-queries.ts';

// Every third seed has a split table. The release check has more seeds.
randomQueryTests({ sqlite: 6, postgres: 3, dynamodb: 3 });
