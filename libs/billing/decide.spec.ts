import { MemoryArchive } from '@tidemark/archive/testing';
import { type WarningCause, writeJson } from '@tidemark/wire';
import { NO_STRAYS } from './count-strays.ts';
import { decideInvoice } from './decide.ts';
import { decodeInvoice, encodeInvoice, writeRows } from './file.ts';
import { readLedger, saveInvoice } from './folder.ts';
import type { UnstoredWarning } from './search.ts';
import { COLUMNS, factsOf, type Month } from './testing/facts.ts';

const decide = (...months: Month[]) => decideInvoice(factsOf(...months));
const flaw = (cause: WarningCause, count: number, field?: string) => ({
  cause,
  count: BigInt(count),
  message: `${count} ${cause}`,
  ...(field && { field }),
});
const undated = (count: number) => ({ strays: { found: { ...NO_STRAYS, undated: BigInt(count) } } });
const history = (count: number) => ({ strays: { history: BigInt(count) } });
const misdated = (past: bigint, future: bigint) => ({ strays: { found: { ...NO_STRAYS, before_2002: past, future } } });
const outside = (...warnings: UnstoredWarning[]) => ({ unstored: { warnings } });

const HONEST = {};
const LATE = { previous: { lines: [['acme', 2, '4.00']] } } as const;
const SILENT = { lines: [] };
const TWO_CUSTOMERS = {
  lines: [
    ['acme', 1, '1.50'],
    ['b', 1, '2'],
  ],
} as const;
const VOID = { watermark: { void: [{ where: '{"a":1}', arrived_from: null, arrived_to: '2025-02-01T00:00:00Z' }] } };
const ERASED = { erasedThrough: '9' };
const RESTORE = outside({ ...flaw('restores', 1), ids: ['restore 2025-02-10'] });
const REVISED = { watermark: { revisions: { '(totals)': 2 } } };
const REDEFINED = { ...REVISED, response: { definition: '{"by":["customer"],"where":"{}"}' } };
const OLD_WORKER = { response: { definition: undefined as never } };
const ACME = { query: { where: '{"customer":"acme"}' } };
const NO_PRICE = { warnings: [flaw('missing', 2, 'price')] };
const FREE_TIER = { warnings: [flaw('ungrouped', 14, 'customer')] };
const WITH_COST = { columns: [...COLUMNS, 'sum.cost', 'max.cost', 'latest.cost'] };

describe('INV-3: the verdict', () => {
  test('an unfinished replacement is the only warning, and cannot be accepted', () => {
    expect(decide({ ...SILENT, isBeingReplaced: true, accept: 'empty=1' }).verdict).toMatchObject({
      warnings: [{ message: expect.stringContaining('tidemark consumers remove 0.calls unfinished-replace') }],
      failure: { accept: null },
    });
  });

  test.each<[string, Month[]]>([
    ['a first month', [HONEST]],
    ['a late event', [HONEST, LATE]],
    ['a late event after another total was added', [HONEST, { ...LATE, ...REVISED }]],
    ['a late event after an invoice of 0.5.0', [OLD_WORKER, LATE]],
    ['a new revision without adjustments', [OLD_WORKER, REVISED]],
    ['a quiet month of one customer', [ACME, { ...ACME, ...SILENT }]],
    ['a second quiet month', [HONEST, SILENT, SILENT]],
    ['a new customer in the filter', [ACME, { query: { where: '{"customer":["acme","b"]}' } }]],
    ['a declared free tier', [FREE_TIER, { ...FREE_TIER, accept: 'ungrouped.customer' }]],
    ['a free tier that is accepted by its cause', [{ ...FREE_TIER, accept: 'ungrouped=14' }]],
    ['an optional amount', [{ ...NO_PRICE, accept: 'missing.price' }]],
    ['a value that is rightly left out', [{ warnings: [flaw('mistyped', 2, 'error')], accept: 'mistyped.error' }]],
    [
      'a mistyped value that is accepted by its cause',
      [{ warnings: [flaw('mistyped', 2, 'a')], accept: 'mistyped=2' }],
    ],
    ['an accepted flaw', [NO_PRICE, HONEST]],
    ['an accepted flaw of a folder of 0.5.0', [{ ...NO_PRICE, ...OLD_WORKER }, REVISED]],
    ['accepted undated events', [undated(5), { ...undated(5), ...REVISED }]],
    ['accepted absurd dates', [misdated(1n, 2n), misdated(1n, 2n)]],
    ['accepted usage outside the filter', [HONEST, { ...ACME, leftOut: 3n }, HONEST]],
    ['an accepted flaw outside the log', [outside(flaw('dead-letters', 2)), outside(flaw('dead-letters', 2))]],
    ['an erasure of a table without voids', [ERASED, { erasedThrough: '20' }]],
    ['a void after the invoice of an erased table', [ERASED, { ...ERASED, ...VOID }]],
    ['an accepted erasure of a table with voids', [VOID, { ...VOID, ...ERASED }, { ...VOID, ...ERASED }]],
    ['history', [history(9), history(9)]],
    [
      'history after a void, if an earlier filter had less',
      [{ ...ACME, ...history(1) }, history(9), { ...history(9), ...VOID }],
    ],
    ['history after a void', [history(9), { ...history(9), ...VOID }]],
    ['the history of a new customer', [ACME, { strays: { history: 4n, historyOfLast: 0n } }]],
    ['undated events from before the first period', [{ ...undated(2), response: { undated: 2 } }]],
    [
      'earlier periods that lack a new figure',
      [
        HONEST,
        {
          ...WITH_COST,
          previous: { warnings: (['missing', 'unreadable', 'ties'] as const).map((c) => flaw(c, 1, 'cost')) },
        },
      ],
    ],
    [
      'an earlier period that cannot be read for a new maximum',
      [HONEST, { columns: [...COLUMNS, 'max.cost'], previous: { warnings: [flaw('unreadable', 1, 'cost')] } }],
    ],
  ])('needs nobody for %s', (_what, months) => {
    expect(decide(...months).verdict.failure).toBeNull();
  });

  test.each<[string, Month[], string]>([
    ['an empty first month', [SILENT], 'empty=1'],
    ['a sender that stops', [HONEST, SILENT], 'empty=1'],
    ['a sender that stops after a closed month', [HONEST, { ...SILENT, closeBefore: '2025-02-01' }], 'empty=1'],
    ['a sender that stops after late events', [SILENT, { ...SILENT, ...LATE }], 'empty=1'],
    ['a new filter without events', [HONEST, { ...ACME, ...SILENT }], 'empty=1'],
    ['a new total without events', [ACME, { ...SILENT, query: { ...ACME.query, total: 't' } }], 'empty=1'],
    ['a month of nothing but the free tier', [HONEST, { lines: [[null, 3, '9']] }], 'empty=1'],
    ['a filter that drops usage', [HONEST, { ...ACME, leftOut: 3n }], 'changed=3'],
    ['a filter that adds earlier usage', [ACME, { previous: { leftOut: 2n } }], 'changed=2'],
    ['more usage outside the filter', [{ ...ACME, leftOut: 2n }, { previous: { leftOut: 3n } }], 'changed=1'],
    ['a filter whose effect is unknown', [HONEST, { ...ACME, leftOut: null }], 'changed=1'],
    ['an adjustment after a void', [HONEST, { ...LATE, ...VOID }], 'changed=1'],
    ['an adjustment after a change of the total', [HONEST, { ...LATE, ...REDEFINED }], 'changed=1'],
    ['an adjustment from another total', [HONEST, { ...LATE, query: { total: 't' } }], 'changed=1'],
    ['an adjustment after any revision of 0.5.0', [OLD_WORKER, { ...LATE, ...REVISED }], 'changed=1'],
    ['events that are gone', [HONEST, { previous: SILENT }], 'changed=1'],
    ['the events of two customers that are gone', [TWO_CUSTOMERS, { previous: SILENT }], 'changed=2'],
    ['another amount for as many events', [HONEST, { previous: { lines: [['acme', 1, '9']] } }], 'changed=1'],
    ['a lost figure', [HONEST, { columns: COLUMNS.slice(0, -1) }], 'changed=1'],
    ['an erasure of a table with voids', [VOID, { ...VOID, ...ERASED }], 'changed=1'],
    ['a void and an erasure since the last invoice', [HONEST, { ...VOID, ...ERASED }], 'changed=1'],
    ['a void and an erasure before the first invoice', [{ ...VOID, ...ERASED }], 'changed=1'],
    ['a restore', [HONEST, RESTORE], 'restores=1'],
    [
      'as many new rejects as were accepted',
      Array(2).fill(outside({ ...flaw('rejects', 1), ids: ['a'] })),
      'rejects=1',
    ],
    ['rejects that were deleted again', Array(2).fill(outside(flaw('deleted-rejects', 2))), 'deleted-rejects=2'],
    ['an undeclared free tier', [FREE_TIER], 'ungrouped.customer=14'],
    [
      'another field than was declared',
      [{ ...FREE_TIER, accept: 'ungrouped.user' }],
      'ungrouped.user,ungrouped.customer=14',
    ],
    ['more than was accepted', [{ ...NO_PRICE, accept: 'missing=1' }], 'missing.price=2'],
    ['the same flaw in the next month', [NO_PRICE, NO_PRICE], 'missing.price=2'],
    ['a flawed late event', [NO_PRICE, { previous: { warnings: [flaw('missing', 3, 'price')] } }], 'missing.price=1'],
    [
      'an unreadable late amount',
      [HONEST, { previous: { warnings: [flaw('unreadable', 1, 'price')] } }],
      'unreadable=1',
    ],
    ['a late event without a customer', [HONEST, { ...WITH_COST, previous: FREE_TIER }], 'ungrouped.customer=14'],
    [
      'a late event without a group that is also a new figure',
      [HONEST, { ...WITH_COST, previous: { warnings: [flaw('ungrouped', 1, 'cost')] } }],
      'ungrouped.cost=1',
    ],
    ['a flaw outside the log', [outside(flaw('dead-letters', 2))], 'dead-letters=2'],
    ['a new undated event', [undated(5), undated(6)], 'undated=1'],
    [
      'undated events of the period, once',
      [{ ...undated(3), warnings: [flaw('undated', 3)], response: { undated: 3 } }],
      'undated=3',
    ],
    [
      'an undated event in place of one that a new filter leaves out',
      [undated(5), { ...ACME, strays: { ...undated(5).strays, dropped: { ...NO_STRAYS, undated: 1n } } }],
      'undated=1',
    ],
    ['fewer undated events after a void', [undated(5), { ...undated(4), ...VOID }], 'undated=4'],
    ['fewer undated events after a restore', [undated(5), { ...undated(4), ...RESTORE }], 'restores=1,undated=4'],
    ['fewer undated events after an erasure', [undated(5), { ...undated(4), erasedThrough: '9' }], 'undated=4'],
    ['fewer undated events in a changed total', [undated(5), { ...undated(4), ...REDEFINED }], 'undated=4'],
    ['the flaws of a period after a void', [NO_PRICE, VOID], 'missing.price=2'],
    ['a new event before the first period', [history(9), history(10)], 'misdated=1'],
    ['one that replaces a voided one', [history(9), history(10), { ...history(10), ...VOID }], 'misdated=1'],
    ['one that comes with a new filter', [ACME, { strays: { history: 4n, historyOfLast: 1n } }], 'misdated=1'],
    ['absurd dates', [{ strays: { found: { ...NO_STRAYS, before_2002: 1n, future: 2n } } }], 'misdated=3'],
    ['a new date in the future', [misdated(5n, 1n), misdated(5n, 2n)], 'misdated=1'],
    [
      'undated events that cannot be compared with the accepted ones',
      [undated(5), { strays: { ...undated(5).strays, left: null } }],
      'undated=5',
    ],
    ['a held rebuild', [{ watermark: { build: { lacking_ops: 7 } as never } }], 'held-rebuild=7'],
  ])('fails for %s', (_what, months, accept) => {
    expect(decide(...months).verdict.failure?.accept).toBe(accept);
    expect(decide(...months.slice(0, -1), { ...months.at(-1), accept }).verdict.failure).toBeNull();
  });

  test('warns against closing periods only in a total by arrival', () => {
    const response = { scope: { arrived_from: '2025-02-01T00:00Z' }, cutoff: '2025-03-01T00:00Z' };
    const adviceFor = (month: Month) => decide(HONEST, { ...month, previous: SILENT }).verdict.warnings[0]?.message;
    expect(adviceFor({ response })).toMatch(/--close-before 2025-02-01; but .* bills resent events twice$/);
    expect(adviceFor(HONEST)).toMatch(/--close-before 2025-02-01$/);
  });

  test('fails for a month without a payer, however many other groups it has', () => {
    const facts = factsOf(HONEST, HONEST);
    const rows = ['small', 'large'].map((model) => ({ ...facts.own.rows[0]!, keys: [null, model] }));
    expect(decideInvoice({ ...facts, own: { ...facts.own, rows } }).verdict.failure?.accept).toBe('empty=1');
  });

  test('lists dropped events without a filter if the last invoice had none', () => {
    const { warnings } = decide(HONEST, { ...ACME, strays: { dropped: { ...NO_STRAYS, undated: 1n } } }).verdict;
    expect(warnings).toMatchObject([{ cause: 'undated', count: 1n, query: { where: undefined } }]);
  });

  test('cannot be accepted for a warning without a count', () => {
    const { failure } = decide({ warnings: [{ message: 'a late op' }], accept: 'rejects=9' }).verdict;
    expect(failure).toEqual({ accept: null, notes: [] });
  });

  test('names the period and the query of a flaw, and how to declare a free tier', () => {
    const { warnings, failure } = decide(HONEST, { previous: { ...FREE_TIER, leftOut: 2n } }).verdict;
    expect(warnings).toMatchObject([
      { message: '2025-01-01/2025-02-01: 14 ungrouped', query: { from: '2025-01-01', to: '2025-02-01' } },
      { message: expect.stringMatching(/^2025-01-01\S+: --where has changed, so no invoice .* bills 2 events: keep/) },
    ]);
    expect(failure?.notes).toEqual([expect.stringMatching(/free tier.* ungrouped.customer$/)]);
    expect(decide({ leftOut: null }).verdict.warnings[0]?.message).toMatch(/events that this total cannot count/);
  });
});

test.each<[Month[], RegExp[]]>([
  [[{ nowMs: Date.parse('2025-02-01') }], []],
  [[{ nowMs: Date.parse('2025-01-31') }], [/has not ended/]],
  [[history(9)], [/leaves out 9 earlier events/]],
  [[{ strays: { history: null } }], [/only those before 2002/]],
  [[HONEST, VOID], [/voids changed/]],
  [[HONEST, REVISED], []],
])('the notes of case %# say what the verdict does not', (months, notes) => {
  expect(decide(...months).notes).toEqual(notes.map((note) => expect.stringMatching(note)));
});

describe('INV-1: the invoice', () => {
  const previous = {
    lines: [
      ['acme', 2, '9007199254740993.10'],
      [null, 1, null],
    ],
  } as const;

  test('has exact differences, which the next invoice does not repeat', () => {
    expect(writeRows(decide(HONEST, { previous }).invoice).map((row) => writeJson(row))).toEqual([
      '{"period":"2025-02-01/2025-03-01","adjustment":false,"customer":"acme","count":1,"sum":{"price":1.50}}',
      '{"period":"2025-01-01/2025-02-01","adjustment":true,"customer":"acme","count":1,"sum":{"price":9007199254740991.60}}',
      '{"period":"2025-01-01/2025-02-01","adjustment":true,"customer":null,"count":1,"sum":{"price":0}}',
    ]);
    expect(decide(HONEST, { previous }, HONEST).invoice.rows).toHaveLength(1);
  });

  test('does not charge an earlier period for a sum that was added later', () => {
    const facts = factsOf(HONEST, WITH_COST);
    const open = facts.open.map((usage) => ({
      ...usage,
      rows: usage.rows.map((row) => ({ ...row, amounts: { ...row.amounts, 'sum.cost': '7' } })),
    }));
    expect(decideInvoice({ ...facts, open }).invoice.rows).toEqual(facts.own.rows);
  });

  test('saves the rejects that were searched, and a closing that an earlier invoice has made', () => {
    const facts = factsOf(HONEST, { unstored: { rejectsThrough: 7n } });
    expect(decideInvoice({ ...facts, closeBefore: '2025-01-01' }).invoice.header).toMatchObject({
      close_before: '2025-01-01',
      accepted: { rejects_through: '7' },
    });
  });

  test('saves no count for an honest month', () => {
    expect(decide(HONEST, HONEST).invoice.header.accepted.counts).toEqual({});
  });

  test('is read back as it was written, and saves what the next one needs', () => {
    const { invoice } = decide(HONEST, { previous, ...RESTORE, ...NO_PRICE, ...VOID, lines: [['b', 2, null]] });
    expect(decodeInvoice(encodeInvoice(invoice))).toEqual({ ...invoice, checksum: expect.any(String) });
    expect(invoice.header).toMatchObject({
      number: 2,
      previous: 'checksum',
      definition: { revision: 1, void: VOID.watermark.void, total: '{"by":["customer"]}' },
      accepted: { counts: { '2025-02-01/2025-03-01 missing.price': '2' }, ids: ['restore 2025-02-10'] },
    });
  });
});

describe('INV-1: the saved invoices', () => {
  const read = (place: MemoryArchive) => readLedger(place, (work) => work(() => {}));

  /** Saves the invoice of the last month, decided on what the folder has. */
  async function bill(place: MemoryArchive, ...months: Month[]) {
    const { invoice } = decideInvoice({ ...factsOf(...months), ledger: await read(place) });
    await saveInvoice(place, invoice);
    return invoice.rows.map(({ period }) => period);
  }

  test('include their adjustments, so a late event is billed once', async () => {
    const place = new MemoryArchive();
    const late: Month = { previous: { lines: [['acme', 2, '3.00']] } };
    await bill(place, {});
    expect(await bill(place, {}, late)).toEqual(['2025-02-01/2025-03-01', '2025-01-01/2025-02-01']);
    expect(await bill(place, {}, late, {})).toEqual(['2025-03-01/2025-04-01']);
  });

  test('are refused if one was written after another version of the one before', async () => {
    const place = new MemoryArchive();
    await bill(place, {});
    await bill(place, {}, {});
    await place.put('000001.json', encodeInvoice(decide({ lines: [['acme', 2, '3.00']] }).invoice));
    await expect(read(place)).rejects.toThrow('was written after another 000001.json');
  });
});

test('INV-1: the groups of a missing key and of an empty one are adjusted separately', () => {
  const both = (count: number) => ({ lines: [null, ''].map((key) => [key, count, '1'] as const) });
  expect(decide(both(1), { previous: both(2) }).invoice.rows.slice(1)).toMatchObject([
    { keys: [null], amounts: { count: '1' } },
    { keys: [''], amounts: { count: '1' } },
  ]);
});
