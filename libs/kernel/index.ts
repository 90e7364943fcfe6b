export * from './bigints.ts';
export * from './environment.ts';
export * from './fault.ts';
export * from './limits.ts';
export * from './log-limiter.ts';
export * from './lru-map.ts';
export * from './text.ts';
export * from './waiting.ts';
