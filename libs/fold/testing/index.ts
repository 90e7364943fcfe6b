export { anEvent, LeapingTime } from './rig.ts';
export { TABLE, TableRig } from './table-rig.ts';
export { MemoryTables, aTotal, field, replacing, rest } from './totals.ts';
export { withZoneRules } from './zone-rules.ts';
export { EMITTED, EmitRig, emitting, voidOf } from './emit.ts';
export { KeyedRig } from './keyed.ts';
export { project } from '../projections/driver.ts';
