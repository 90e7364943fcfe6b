export { recordMeets } from './conditions.ts';
export * from './port.ts';
export { oldestFirst, sumOf } from './selection.ts';
export { parseWhere } from './where.ts';
export { whyNothing } from './why-nothing.ts';
