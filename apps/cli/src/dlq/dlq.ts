import type { DeadLetter, Replayed } from '@tidemark/wire/responses';
import { forEach, sayEach, segment } from '../kit/api.ts';
import type { Call, CommandGroup } from '../kit/command.ts';
import { targetOf, targetOptions, TENANT_OPTION } from '../context/contexts.ts';
import { sayJson, usage } from '../kit/terminal.ts';

export const dlq: CommandGroup = {
  summary: 'list, replay and drop dead letters: events that could not become ops',
  options: { ...TENANT_OPTION, ...targetOptions('relay') },
  notes: ['Replays are idempotent: they keep the op id. A failed replay keeps the dead letter.'],
  commands: {
    list: { summary: 'list dead letters, oldest first', run: list },
    show: { summary: 'show a dead letter with its event', args: 'ID', run: show },
    replay: { summary: 'append the events to their streams; fix the cause first', args: 'ID...|all', run: replay },
    drop: { summary: 'delete dead letters permanently; first save the events that you need', args: 'ID...', run: drop },
  },
};

function lettersOf(call: Call) {
  const target = targetOf(call);
  const [api, route] = [target.api('relay'), `/v1/dead-letters/${segment(target.tenant)}`];
  return { api, route, all: () => api.list<DeadLetter>(route, 'dead_letters') };
}

function list(call: Call): Promise<void> {
  return sayEach(
    lettersOf(call).all(),
    { json: call.json, noun: 'dead letter' },
    ({ id, parked_at, table, bytes, reason }) => `${id}  ${parked_at}  ${table}  ${bytes} bytes  ${reason}`,
  );
}

async function show(call: Call): Promise<void> {
  const [id = ''] = idsOf(call, 'show: give one ID');
  const { api, route } = lettersOf(call);
  sayJson(await api.request<DeadLetter>('GET', `${route}/${segment(id)}`), call.json ? 0 : 2);
}

async function replay(call: Call): Promise<number> {
  const { api, route, all } = lettersOf(call);
  const ids =
    call.args.join() === 'all'
      ? await Array.fromAsync(all(), ({ id }) => String(id))
      : idsOf(call, 'replay: give at least one ID');
  return forEach(ids, { done: 'replayed', key: 'id', json: call.json }, async (id) => {
    const now = await api.request<Replayed>('POST', `${route}/${segment(id)}/replay`);
    return { ...now, line: `seq ${now.seq} of ${now.stream}${now.stored ? '' : ', stored before'}` };
  });
}

function drop(call: Call): Promise<number> {
  const ids = idsOf(call, 'drop: give at least one ID');
  const { api, route } = lettersOf(call);
  return forEach(ids, { done: 'dropped', key: 'id', json: call.json }, async (id) => {
    await api.request('DELETE', `${route}/${segment(id)}`);
    return { line: 'dropped' };
  });
}

function idsOf({ args }: Call, missing: string): readonly string[] {
  if (args.length === 0) throw usage(missing);
  for (const id of args)
    if (!/^(.+~.+:)?\d+$/.test(id)) throw usage(`${id}: expected an ID, a whole number or QUEUE:ID`);
  return args;
}
