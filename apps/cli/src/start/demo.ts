import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Readable } from 'node:stream';
import { highest } from '@tidemark/kernel';
import { tablesFolderOf, withStoreDefaults } from '@tidemark/service-kit/store-defaults';
import { viewsFile } from '@tidemark/stores/files';
import type { Documents, FoldedDocument, Watermark } from '@tidemark/wire/responses';
import type { Service } from '../kit/addresses.ts';
import { Api, streamRoute, type Read } from '../kit/api.ts';
import { jumpsAt } from '../fold/fold.ts';
import { Upload } from '../ingest/upload.ts';
import { waitUntilFolded } from '../ingest/wait.ts';
import type { Input } from '../input/input.ts';
import { sum } from '../health/survey.ts';
import { complain, EXIT, say, sayAll, sayJson, sayTable, shortened, withProgress } from '../kit/terminal.ts';

export type Urls = Readonly<Record<Service, string>>;

const TABLE = 'events';
const STREAM = `0.${TABLE}`;
const FAILURES_SHOWN = 5;
const DOCUMENT_CHARS_SHOWN = 800;

const TOTAL = 'demo_total';
const GROUPS_SHOWN = 3;

/**
 * Gives the table of the demo a total, in a new folder that `env` then names, and returns that folder. Returns null if
 * the settings have tables of their own, or views that were there before. A total stays with its views, and the demo
 * must not change those of a deployment.
 */
export function giveTotal(env: NodeJS.ProcessEnv, isSample: boolean): string | null {
  const stores = withStoreDefaults(env);
  if (tablesFolderOf(env) !== null || stores.FOLD_VIEWS !== 'sqlite' || existsSync(viewsFile(stores))) return null;
  const rule = isSample ? { by: ['customer'], sum: ['total_cents'] } : { by: [] };
  const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-demo-'));
  mkdirSync(path.join(folder, '0', 'tables'), { recursive: true });
  writeFileSync(path.join(folder, '0', 'tables', `${TABLE}.json`), JSON.stringify({ totals: { [TOTAL]: rule } }));
  env.TIDEMARK_TABLES_DIR = folder;
  return folder;
}

/** Posts every record, waits until all of them are folded, and prints the counts. Resolves to the exit code. */
export async function playDemo(urls: Urls, input: Input = sample(), json = false): Promise<number> {
  const [relay, fold] = [new Api('relay', urls.relay), new Api('fold', urls.fold)];
  const before = await fold.request<Watermark>('GET', `${streamRoute(STREAM)}/watermark`);
  const failures: { record: number; error: string }[] = [];
  const upload = await Upload.open(new Api('ingest', urls.ingest), {
    tenant: '0',
    table: TABLE,
    allowMissingIds: true,
    refused: ({ record, error }) => {
      if (failures.length < FAILURES_SHOWN) failures.push({ record, error });
    },
  });
  if (!json) say(`posting ${input.name}`);
  const startedMs = performance.now();
  const head = await withProgress(
    async (report) => {
      await upload.post(input, {}, report);
      return waitUntilFolded(relay, fold, STREAM, report);
    },
    json ? process.stderr : process.stdout,
  );
  const seconds = Math.round(performance.now() - startedMs) / 1000;
  const { accepted, duplicates, failed } = upload.counts;
  const counts = { accepted, duplicates, failed, folded: await seqsBetween(fold, BigInt(before.folded_through), head) };
  const rate = Math.round((accepted + duplicates + failed) / seconds);
  const [document] = await firstDocuments(fold, TABLE, 1);
  const total = (await firstDocuments(fold, TOTAL, GROUPS_SHOWN)).map(({ fields }) => fields.body);
  if (json) sayJson({ ...counts, seconds, records_per_second: rate, failures, document, total });
  else {
    sayTable([[], ...Object.entries(counts), ['seconds', seconds.toFixed(2)], ['records/s', rate]]);
    sayAll(failures.map(({ record, error }) => `  record ${record}: ${error}`));
    if (failed > failures.length) say(`  ... and ${failed - failures.length} more`);
    if (document !== undefined)
      sayAll(['', `one folded document of ${STREAM}:`, shortened(JSON.stringify(document), DOCUMENT_CHARS_SHOWN)]);
    const title = `a total, which counts each event once${total.length === GROUPS_SHOWN ? '; its first groups' : ''}:`;
    if (total.length > 0) sayAll(['', title, ...total.map((group) => JSON.stringify(group))]);
  }
  if (accepted + duplicates > 0) return EXIT.ok;
  complain(`no record of ${input.name} was accepted`);
  return EXIT.failed;
}

/** How many seqs of the stream follow `after` up to `last`, without those that a restore has skipped. */
async function seqsBetween(fold: Api, after: bigint, last: bigint): Promise<bigint> {
  const jumps = await jumpsAt(fold, `${streamRoute(STREAM)}/lag`);
  const skippedAbove = (seq: bigint) => sum(jumps.map(({ from, to }) => highest(0n, to - highest(from - 1n, seq))));
  return last - after - (skippedAbove(after) - skippedAbove(last));
}

/** A thousand small orders, the same every time, so that a second demo finds only duplicates. */
function sample(): Input {
  const orders = Array.from({ length: 1000 }, (_, at) => at + 1).map((n) => ({
    event_id: `order-${n}`,
    kind: 'order_placed',
    total_cents: (n * 7919) % 100_000,
    customer: `c-${n % 97}`,
  }));
  const bytes = () => Readable.from([Buffer.from(JSON.stringify(orders))]);
  return { name: 'a generated sample', bytes, share: () => undefined };
}

async function firstDocuments(fold: Api, kind: string, limit: number): Promise<readonly Read<FoldedDocument>[]> {
  const route = `${streamRoute(STREAM)}/documents/${kind}?limit=${limit}`;
  return (await fold.verbatim<Documents>(route)).documents;
}
