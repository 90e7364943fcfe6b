// What op ids cost a large SQLite log: those of this client, and the random ones of an older client, against a counter.
//   node tools/bench/src/client-ids.ts [--quick]
import path from 'node:path';
import * as plain from '@tidemark/libs-client/plain';
import { buildRelease } from '@tidemark/tools-e2e/release';
import { SECOND_RELEASE } from '@tidemark/tools-services';
import { idCosts } from './client/id-costs.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';

const [size, rounds] = process.argv.includes('--quick') ? [100_000, 1] : [3_000_000, 7];

console.log(machineLine());
const older = (await import(path.join(await buildRelease(SECOND_RELEASE), 'client/plain.js'))) as typeof plain;
const { counted, timed, random } = await idCosts(plain.writer, older.writer, size, rounds);
const costs = new Map([
  ['ids of a counter', counted],
  ['ids of this client', timed],
  ['random ids', random],
]);
printMarkdown(
  [`SQLite at ${size.toLocaleString('en')} ops`, 'µs for an op', 'Ratio'],
  [...costs].map(([ids, us]) => [ids, figure(us), figure(us / counted)]),
);
printJson('client-ids', costs, timed / counted);
