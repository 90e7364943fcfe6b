import { escapeToken } from '@tidemark/wire';
import { ExportSite, range } from './export-site.ts';

export const ODD = `../a"b'c`;
const TYPED = {
  schema: { properties: { n: { type: 'integer' }, ok: { type: ['boolean', 'null'] }, N: {}, _SEQ: {} } },
  totals: { usage: { by: [{ field: 'time', every: 'day', zone: 'Europe/Berlin' }], sum: ['/data/price'] } },
};
export const FIRST = '0000000000000000001.parquet';

export let at: ExportSite;

/** Starts the services that the tests of a file share, and exports five events of `plain`. */
export function useTables(): void {
  beforeAll(async () => {
    const odd = { schema: { properties: { [ODD]: {}, '': {} } } };
    at = await ExportSite.start({ typed: TYPED, [escapeToken(ODD)]: odd, plain: {}, other: {}, pushed: {}, costs: {} });
    await at.post('plain', range(1, 5));
    await at.ok('export plain plain --rows 2');
  }, 600_000);
  afterAll(() => at.remove());
}
