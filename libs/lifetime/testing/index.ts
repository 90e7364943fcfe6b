import { archiveCases } from './archive-cases.ts';
import { cutCases } from './cut-cases.ts';
import { forgetCases } from './forget-cases.ts';
import { pageCases, sqlPageCases } from './page-cases.ts';
import { restoreCases } from './restore-cases.ts';

export type { Damage } from './damage.ts';
export { forgetRaceCases } from './forget-cases.ts';
export { HOUR, idsOf, type OpenPlace, type Place, Rig, rulesOf, type WrongRule } from './rig.ts';
export { moveCases } from './move-cases.ts';
export { MoveRig } from './move-rig.ts';
export { wrongRules } from './wrong-rules.ts';

/** What holds on every store that has a lifetime. */
export const lifetimeCases = [...cutCases, ...restoreCases, ...archiveCases, ...pageCases, ...forgetCases];

/** The same, and what holds only on SQLite and Postgres. */
export const sqlLifetimeCases = [...lifetimeCases, ...sqlPageCases];
