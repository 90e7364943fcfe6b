export { anEvent } from './rig.ts';
export { TABLE, TableRig } from './table-rig.ts';
export { aTotal, field } from './totals.ts';
