import type { FoldRules } from '@tidemark/tables';
import { TABLE, TableRig } from '../testing/table-rig.ts';
import { PER_CUSTOMER, aTotal, replacing } from '../testing/totals.ts';

const NAME = PER_CUSTOMER.name;
const CHANGED = aTotal(NAME, { by: ['fare'], sum: ['fare'] });
const EXTRA = aTotal('extra', { sum: ['fare'] });
const VOID = { where: '{"fare":{"gt":100}}', arrivedFrom: null, arrivedTo: '2026-11-01T00:00:00.000Z' };

/** Only the table's old stream switches to the change, and then ops are deleted. */
async function diverge(change: Partial<FoldRules>, deletedFrom: 'partitions' | 'all'): Promise<TableRig> {
  const rig = await TableRig.create(2, PER_CUSTOMER, EXTRA);
  rig.change(2, [PER_CUSTOMER, EXTRA], change);
  const switchTo = (stream: string, epoch: number) =>
    stream === TABLE ? rig.views.switchTo(stream, epoch) : Promise.reject(new Error('the views are down'));
  const worker = rig.worker({ views: replacing(rig.views, { switchTo }) });
  for (let tick = 0; tick < 60; tick++) await worker.tick();
  const partitions = rig.streams.slice(1);
  for (const stream of partitions) await rig.views.abandonBuild(stream, 2);
  for (const stream of deletedFrom === 'all' ? rig.streams : partitions) rig.opStore.truncate(stream, 2n);
  await rig.finish();
  return rig;
}

test('QRY-7: the advice to undo a change names the void that it drops, and how to keep it', async () => {
  const rig = await diverge({ void: [VOID] }, 'partitions');
  const advice = /to 3, but revision 1 lacks the void .* would count again; to avoid that, import .* a new table/;
  await expect(rig.query(NAME)).rejects.toThrow(advice);
  rig.change(1, [PER_CUSTOMER, EXTRA]);
  await expect(rig.query(NAME)).rejects.toThrow(advice);
});

test.each<[Partial<FoldRules>, string[]]>([
  [{}, [NAME]],
  [{ documents: false }, [NAME, 'events']],
])('QRY-7: streams that cannot be rebuilt keep their other totals by a removal, with %j', async (more, kinds) => {
  const rig = await diverge({ totals: [CHANGED, EXTRA], ...more }, 'all');
  const error = await rig.query(NAME).catch(String);
  expect(error).toContain('use the file of revision 2 without the total per_customer');
  expect(error).toContain(`"discard": ${JSON.stringify({ revision: 3, kinds })}; otherwise import`);
  rig.change(3, [EXTRA], { ...more, discard: kinds });
  await rig.finish();
  expect(await rig.query('extra')).toMatchObject({ rows: [rig.exact], warnings: [] });
});

test('QRY-7: no removal is offered if the voids differ, and the error says what an erasure deletes', async () => {
  const rig = await diverge({ void: [VOID] }, 'all');
  await expect(rig.query(NAME)).rejects.toThrow(/neither can be rebuilt; import .*the erasure deletes all events/);
});
