export * from './port.ts';
export { announceRestore, type Restore, restoresOf } from './restores.ts';
