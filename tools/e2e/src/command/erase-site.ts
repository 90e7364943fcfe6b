import { Fixture } from '../testing/fixture.ts';
import { ask, post } from '../testing/http.ts';
import { BUILT_TIDEMARK, type Ended, Launcher, TIDEMARK } from '../testing/launcher.ts';
import { readViews } from '../testing/whole-path.ts';

const RIDES = { id_field: 'ride_no', require_id: true, sender: { format: 'json' } };
const PER_CUSTOMER = { per_customer: { by: ['customer'], sum: ['minutes'] } };
const WRONG = 'ride_no,customer,minutes\nr1,Ana,10\nr2,Bo,2000\nr3,Bo,15\nr4,Cy,7\n';
const RIGHT = 'ride_no,customer,minutes\nr1,Ana,10\nr2,Bo,20\nr3,Bo,15\n';

/** Running services with the tables `rides` and `stock`, and the command. */
export class EraseSite extends Fixture {
  #launcher: Launcher | null = null;

  static async start(settings: Record<string, string> = {}): Promise<EraseSite> {
    const site = new EraseSite();
    await site.useFixedPorts({ ...settings, TIDEMARK_TABLES_DIR: site.path('tables') });
    site.saveTable('rides', { ...RIDES, totals: PER_CUSTOMER });
    site.saveTable('stock', { entity: 'ware' });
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
