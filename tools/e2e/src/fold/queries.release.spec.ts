import { randomQueryTests } from './random-queries.ts';

randomQueryTests({ sqlite: 80, postgres: 12, dynamodb: 8 });
