import { until } from '@tidemark/kernel/testing';
import type { Watermark } from '@tidemark/wire/responses';
import { ask } from '../testing/http.ts';
import { EraseSite } from './erase-site.ts';

const HEAD = 'ride_no,customer,minutes\n';
const NAMES_THE_OPTION = expect.stringContaining('"documents": false');

/** Turns the documents of a table off and on, and uses everything that reads them in between. */
export async function livesWithoutDocuments(settings: Record<string, string> = {}): Promise<void> {
  const at = await EraseSite.start(settings);
  const stream = `${at.urls.fold}/v1/streams/0.rides`;
  const run = async (line: string) => expect(await at.tidemark(line)).toMatchObject({ code: 0 });
  let since = '';
  const follow = async () => {
    const page = await ask<{ next: string; documents: { id: string }[] }>(
      `${stream}/changes/per_customer?since=${since}&wait=55`,
    );
    since = page.next;
    return page.documents.map(({ id }) => id);
  };
  const turn = async (state: string, revision: number) => {
    await run(`table documents rides ${state}`);
    const fetchMark = () => ask<Pick<Watermark, 'revisions'>>(`${stream}/watermark`);
    await until(async () => (await fetchMark()).revisions['(totals)'] === revision);
  };
  try {
    await at.load(`${HEAD}r1,Ana,10\n`);
    await follow();
    await turn('off', 1);
    await at.load(`${HEAD}r2,Bo,20\n`);
    expect(await at.minutes()).toEqual({ Ana: 10, Bo: 20 });
    expect(await follow()).toContain('Bo');
    expect(await ask(`${stream}/documents`)).toEqual({ kinds: ['per_customer'] });
    for (const route of ['documents/rides', 'documents/rides/r1', 'parts/rides/r1', 'changes/rides'])
      for (const accept of ['application/json', 'text/event-stream']) {
        const response = await fetch(`${stream}/${route}`, { headers: { accept } });
        expect([route, accept, response.status]).toEqual([route, accept, 409]);
        expect(await response.json()).toMatchObject({ error: NAMES_THE_OPTION });
      }
    for (const line of ['documents 0.rides', 'documents 0.rides --follow'])
      expect(await at.tidemark(line)).toMatchObject({ code: 1, stdout: '', stderr: NAMES_THE_OPTION });
    await run('log verify --views');
    await run('erase rides --yes');
    await at.load(`${HEAD}r1,Ana,5\n`);
    expect(await ask(`${stream}/documents`)).toEqual({ kinds: ['per_customer'] });
    await turn('on', 2);
    expect([await at.ids('0.rides', 'rides'), await at.minutes()]).toEqual([['r1'], { Ana: 5 }]);
  } finally {
    await at.remove();
  }
}
