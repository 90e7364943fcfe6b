export * from './fold-rules.ts';
