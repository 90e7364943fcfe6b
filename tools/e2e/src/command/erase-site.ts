import { connectIngest, connectRelay } from '@tidemark/libs-client';
import { Fixture } from '../testing/fixture.ts';
import { ask, post } from '../testing/http.ts';
import { BUILT_TIDEMARK, type Ended, Launcher, TIDEMARK } from '../testing/launcher.ts';
import { readViews } from '../testing/whole-path.ts';

const RIDES = { id_field: 'ride_no', require_id: true, sender: { format: 'json' } };
const PER_CUSTOMER = { per_customer: { by: ['customer'], sum: ['minutes'] } };
const WRONG = 'ride_no,customer,minutes\nr1,Ana,10\nr2,Bo,2000\nr3,Bo,15\nr4,Cy,7\n';
const RIGHT = 'ride_no,customer,minutes\nr1,Ana,10\nr2,Bo,20\nr3,Bo,15\n';

/** Running services with the tables `rides`, `stock`, `payments`, `loans` and `loans_rejected`, and the command. */
export class EraseSite extends Fixture {
  #launcher: Launcher | null = null;

  static async start(settings: Record<string, string> = {}): Promise<EraseSite> {
    const site = new EraseSite();
    await site.useFixedPorts({ ...settings, TIDEMARK_TABLES_DIR: site.path('tables') });
    site.saveTable('rides', { ...RIDES, totals: PER_CUSTOMER });
    site.saveTable('stock', { entity: 'ware' });
    for (const table of ['payments', 'loans', 'loans_rejected']) site.saveTable(table, {});
    site.#launcher = new Launcher(site, ['start', '--json'], { ...TIDEMARK, cwd: site.folder });
    await site.#launcher.says(/.*\n/);
    return site;
  }

  override async remove(): Promise<void> {
    await this.#launcher?.destroy(this);
    await super.remove();
  }

  /** `line` is split at spaces. */
  begin(line: string, stdin = '', nodeFlags: readonly string[] = []): Launcher {
    const [node, ...script] = BUILT_TIDEMARK.command;
    const program = { command: [node, ...nodeFlags, ...script] as const, cwd: this.folder, stdin };
    return new Launcher(this, line.split(' '), program);
  }

  tidemark(line: string, stdin = '', nodeFlags: readonly string[] = []): Promise<Ended> {
    return this.begin(line, stdin, nodeFlags).ended;
  }

  async load(csv: string): Promise<void> {
    const ended = await this.tidemark('ingest - --format csv --table rides --numbers minutes --wait --json', csv);
    expect(ended).toMatchObject({ code: 0, stdout: expect.stringContaining('"duplicates":0') });
  }

  async post(url: string, body: object): Promise<void> {
    const answer = await post(url, JSON.stringify(body));
    if (!answer.ok) throw new Error(`${url}: ${answer.status} ${await answer.text()}`);
  }

  async ids(stream: string, kind: string): Promise<string[]> {
    return [...(await readViews(this, stream, kind)).keys()];
  }

  /** Returns the minutes of the total `per_customer`. */
  async minutes(): Promise<Record<string, number>> {
    const totals = [...(await readViews(this, '0.rides', 'per_customer')).values()];
    const sumOf = (body: unknown) => (body as { sum: { minutes: number } }).sum.minutes;
    return Object.fromEntries(totals.map(({ id, fields }) => [id, sumOf(fields.body)]));
  }
}

/** A wrong file is imported, erased and imported again. `stored`: all that the store of the views holds, as text. */
export async function correctsAnImport(at: EraseSite, stored: () => Promise<string>): Promise<void> {
  const { relay, fold } = at.urls;
  await at.load(WRONG);
  await at.post(`${relay}/streams/0.rides/machines`, { machine_id: 'm', name: 'Till', interval_secs: 60 });
  expect(await at.minutes()).toEqual({ Ana: 10, Bo: 2015, Cy: 7 });
  expect(await stored()).toContain('Cy');
  const changes = `${fold}/v1/streams/0.rides/changes/per_customer`;
  const { next } = await ask<{ next: string }>(changes);
  const subscribed = ask(`${changes}?since=${next}&wait=55`);

  expect(await at.tidemark('erase rides --yes')).toMatchObject({
    code: 0,
    stderr: 'exported files keep their events until the next tidemark export\n',
    stdout: [
      '0.rides: erased dead letters (0)',
      '0.rides: erased ops and ids (4)',
      '0.rides: erased documents, totals and parked ops',
      '0.rides: erased presence\n',
    ].join('\n'),
  });
  expect(await stored()).not.toMatch(/Ana|Bo|Cy/);
  expect(await subscribed).toMatchObject({ reset: true, documents: [], complete: true });
  expect(await ask(`${relay}/streams/0.rides/machines`)).toMatchObject({ machines: [] });
  expect(await ask(`${relay}/streams/0.rides/ops`)).toMatchObject({ ops: [] });

  await at.load(RIGHT);
  expect(await at.ids('0.rides', 'rides')).toEqual(['r1', 'r2', 'r3']);
  expect(await at.minutes()).toEqual({ Ana: 10, Bo: 35 });
}

/** Tables without totals get two events with one id, and are erased with the client. */
export async function erasesRejectsWithTable(at: EraseSite): Promise<void> {
  const relay = connectRelay({ url: at.urls.relay });
  const post = (table: string, cents: number) =>
    connectIngest({ url: at.urls.ingest, table }).postOne(`{"event_id":"paid","cents":${cents}}`);
  const reuseId = async (table: string): Promise<void> => {
    expect([await post(table, 100), await post(table, 100)]).toMatchObject([{ kind: 'stored' }, { kind: 'duplicate' }]);
    await expect(post(table, 900)).rejects.toThrow('tidemark table repeats');
    await ask(`${at.urls.relay}/v1/intake?wait=55`);
  };
  const valuesOf = async (stream: string): Promise<unknown[]> => {
    const { floor } = await ask<{ floor: number }>(`${at.urls.relay}/v1/streams/${stream}/head`);
    return (await relay.pull(stream, BigInt(floor))).ops.map(({ value }) => JSON.parse(value!));
  };
  // The second round shows that ingest has also forgotten the id of the reject.
  for (let round = 0; round < 2; round++) {
    await reuseId('payments');
    expect(await valuesOf('0.payments_rejected')).toMatchObject([{ text: '{"event_id":"paid","cents":900}' }]);
    expect(await relay.erase('0.payments')).toMatchObject({ erased: 1n });
    expect(await valuesOf('0.payments_rejected')).toEqual([]);
  }
  await post('loans_rejected', 7);
  await reuseId('loans');
  await relay.erase('0.loans');
  expect(await at.tidemark('erase loans --yes')).toMatchObject({ code: 0, stderr: expect.stringContaining('stays') });
  expect(await valuesOf('0.loans_rejected')).toEqual([{ event_id: 'paid', cents: 7 }]);
  // The name of the rejects of this stream is too long for Postgres.
  expect(await relay.erase(`0.${'n'.repeat(645)}`)).toMatchObject({ erased: 0n });
  for (const table of ['payments', 'loans_rejected'])
    expect(await at.tidemark(`erase ${table} --yes`)).toMatchObject({ code: 0 });
}
