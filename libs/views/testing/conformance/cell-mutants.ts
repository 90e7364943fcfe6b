import { compareUtf8 } from '@tidemark/kernel';
import { isPassed, isTagged, seqOf } from '../../changes.ts';
import { type MemoryMembers, MemoryViews } from '../memory.ts';
import type { Mutants, Opener } from './harness.ts';
import {
  DELETION,
  type Document,
  type DocumentPage,
  type RegisterChange,
  type RegisterVersion,
  type ViewChange,
  type Where,
} from '../../port.ts';

type Rule = RegisterChange['rule'];

/** Changes what a `higher` register compares. */
function comparing(seen: (version: RegisterVersion) => RegisterVersion): Opener {
  class Comparing extends MemoryViews {
    protected override beats(a: RegisterVersion, b: RegisterVersion, rule: Rule): boolean {
      return rule === 'higher' ? super.beats(seen(a), seen(b), rule) : super.beats(a, b, rule);
    }
  }
  return (store) => new Comparing(store);
}

class TakesLowerForHigher extends MemoryViews {
  protected override wins(change: RegisterChange, stored: Parameters<MemoryViews['wins']>[1]): boolean {
    return super.wins(change.shape === 'register' ? { ...change, rule: 'higher' } : change, stored);
  }
}

class LaterSeqWinsFirst extends MemoryViews {
  protected override beats(a: RegisterVersion, b: RegisterVersion, rule: Rule): boolean {
    if (rule === 'higher') return super.beats(a, b, rule);
    return super.beats({ ...a, seq: -a.seq }, { ...b, seq: -b.seq }, rule);
  }
}

class ComparesDigits extends MemoryViews {
  protected override beats(a: RegisterVersion, b: RegisterVersion, rule: Rule): boolean {
    if (rule === 'lower' || a.lamport < 0n || b.lamport < 0n) return super.beats(a, b, rule);
    const digits = (v: RegisterVersion) => [v.rank, v.lamport, v.site].map(String).join(' ');
    return digits(a) === digits(b) ? a.seq < b.seq : digits(a) > digits(b);
  }
}

class LastOfACallWins extends MemoryViews {
  override async apply(stream: string, epoch: number, changes: readonly ViewChange[]): Promise<void> {
    const cell = (change: ViewChange) =>
      change.shape === 'register' ? [change.kind, change.id, change.field, change.member] : change;
    const texts = (_: string, part: unknown) => (typeof part === 'bigint' ? String(part) : part);
    const last = new Map(changes.map((change) => [JSON.stringify(cell(change), texts), change]));
    await super.apply(stream, epoch, [...last.values()]);
  }
}

class OneVersionPerDocument extends MemoryViews {
  protected override write(stream: string, epoch: number, change: ViewChange): void {
    const fields = this.rows(stream, epoch, change.kind).get(change.id) ?? new Map();
    const others = [...fields].filter(([name]) => name !== change.field && change.shape === 'register');
    const versions = others.flatMap(([, { members }]) => members.get('')?.version ?? []);
    const lamport = change.effect === 'register' ? change.version.lamport : 0n;
    if (!versions.some((version) => version.lamport > lamport)) super.write(stream, epoch, change);
  }
}

const doubles = (value: bigint) => BigInt(Number(value));
const magnitude = (value: bigint) => (value < 0n ? -value : value);

export const registerMutants: Mutants = {
  ignoresRank: comparing((v) => ({ ...v, rank: 0n })),
  siteBeforeLamport: comparing((v) => ({ ...v, lamport: v.site, site: v.lamport })),
  ignoresSite: comparing((v) => ({ ...v, site: 0n })),
  laterSeqWinsTies: comparing((v) => ({ ...v, seq: -v.seq })),
  takesLowerForHigher: (store) => new TakesLowerForHigher(store),
  laterSeqWinsFirst: (store) => new LaterSeqWinsFirst(store),
  comparesDigits: (store) => new ComparesDigits(store),
  comparesMagnitudes: comparing((v) => ({ ...v, lamport: magnitude(v.lamport) })),
  roundsToDoubles: comparing((v) => ({ ...v, lamport: doubles(v.lamport), site: doubles(v.site) })),
  lastOfACallWins: (store) => new LastOfACallWins(store),
  oneVersionPerDocument: (store) => new OneVersionPerDocument(store),
};

class OneVersionPerField extends MemoryViews {
  protected override write(stream: string, epoch: number, change: ViewChange): void {
    const members = this.rows(stream, epoch, change.kind).get(change.id)?.get(change.field)?.members ?? new Map();
    const lamport = change.effect === 'register' ? change.version.lamport : 0n;
    const isOlder = [...members.values()].some((member) => member !== null && member.version.lamport > lamport + 3n);
    if (!isOlder || members.has(change.member)) super.write(stream, epoch, change);
  }
}

class IgnoresRemoves extends MemoryViews {
  protected override remove(): void {}
}

class ForgetsEarlyRemoves extends MemoryViews {
  protected override remove(members: MemoryMembers, member: string): void {
    if (members.has(member)) super.remove(members, member);
  }
}

class RevivesRemoved extends MemoryViews {
  /** Removes that came before their add are remembered, the others with the next one only. */
  protected override remove(members: MemoryMembers, member: string): void {
    if (members.get(member)) members.delete(member);
    else super.remove(members, member);
  }
}

class ShowsEmptyDocuments extends MemoryViews {
  protected override documentOf(stream: string, epoch: number, kind: string, id: string): Document | null {
    const fields = this.rows(stream, epoch, kind).get(id);
    const isThere = fields !== undefined && !fields.has(DELETION.field);
    return super.documentOf(stream, epoch, kind, id) ?? (isThere ? { kind, id, fields: new Map() } : null);
  }
}

class ForgetsShapes extends MemoryViews {
  protected override write(stream: string, epoch: number, change: ViewChange): void {
    super.write(stream, epoch, { ...change, shape: 'register' });
  }
}

class JoinsFieldAndMember extends MemoryViews {
  protected override write(stream: string, epoch: number, change: ViewChange): void {
    const [field, ...member] = `${change.field}#${change.member}`.split('#');
    const joined = { ...change, field: field!, member: member.join('#') };
    super.write(stream, epoch, change.shape === 'set' ? joined : change);
  }
}

class RemovesTheField extends MemoryViews {
  protected override remove(members: MemoryMembers, member: string): void {
    super.remove(members, member);
    if (members.has('b') && !members.has('x')) for (const other of members.keys()) members.set(other, null);
  }
}

class TakesLoneSurrogates extends MemoryViews {
  protected override assertStorable(): void {}
}

export const memberMutants: Mutants = {
  oneVersionPerField: (store) => new OneVersionPerField(store),
  ignoresRemoves: (store) => new IgnoresRemoves(store),
  forgetsEarlyRemoves: (store) => new ForgetsEarlyRemoves(store),
  revivesRemoved: (store) => new RevivesRemoved(store),
  showsEmptyDocuments: (store) => new ShowsEmptyDocuments(store),
  forgetsShapes: (store) => new ForgetsShapes(store),
  joinsFieldAndMember: (store) => new JoinsFieldAndMember(store),
  removesTheField: (store) => new RemovesTheField(store),
  takesLoneSurrogates: (store) => new TakesLoneSurrogates(store),
};

/** Forgets removed members once the mark has moved, and mistakes a repeated add for a new one. */
class ForgetsWithoutATrace extends MemoryViews {
  override async apply(stream: string, epoch: number, changes: readonly ViewChange[]): Promise<void> {
    if (this.epochs(stream).shown?.watermark.foldedThrough) this.forget(stream, epoch, () => true);
    await super.apply(stream, epoch, changes);
  }

  protected forget(
    stream: string,
    epoch: number,
    isForgotten: (members: MemoryMembers, member: string) => boolean,
  ): void {
    for (const fields of this.rows(stream, epoch, 'events').values())
      for (const { members } of fields.values())
        for (const [member, there] of members)
          if (there === null && isForgotten(members, member)) members.delete(member);
  }
}

/** Forgets removes only whose add never came. */
class ForgetsWaitingRemoves extends ForgetsWithoutATrace {
  readonly #waiting = new WeakMap<MemoryMembers, Set<string>>();

  protected override remove(members: MemoryMembers, member: string): void {
    if (!members.has(member)) this.#waiting.set(members, (this.#waiting.get(members) ?? new Set()).add(member));
    super.remove(members, member);
  }

  protected override forget(stream: string, epoch: number): void {
    super.forget(stream, epoch, (members, member) => this.#waiting.get(members)?.delete(member) ?? false);
  }
}

/** Mistakes every op below the mark for a repeat. */
class TakesRetriesForRepeats extends MemoryViews {
  protected override write(stream: string, epoch: number, change: ViewChange): void {
    const mark = this.epochs(stream).shown;
    const isBehind = mark !== null && isPassed({ ...mark.watermark, skipped: [] }, seqOf(change));
    if (!isBehind || !isTagged(change)) super.write(stream, epoch, change);
  }
}

export const forgettingMutants: Mutants = {
  forgetsWithoutATrace: (store) => new ForgetsWithoutATrace(store),
  forgetsWaitingRemoves: (store) => new ForgetsWaitingRemoves(store),
  takesRetriesForRepeats: (store) => new TakesRetriesForRepeats(store),
};

class RewritesValues extends MemoryViews {
  protected override write(stream: string, epoch: number, change: ViewChange): void {
    const isPadded = change.effect === 'register' && change.value.startsWith(' ');
    super.write(stream, epoch, isPadded ? { ...change, value: JSON.stringify(JSON.parse(change.value)) } : change);
  }
}

class EndsIdsAtNul extends MemoryViews {
  protected override storedId(id: string): string {
    return id.split('\0', 1)[0]!;
  }
}

class EscapesOneWay extends MemoryViews {
  protected override storedId(id: string): string {
    return id.replaceAll('#', '%23');
  }

  override async document(stream: string, kind: string, id: string): Promise<Document | null> {
    const document = await super.document(stream, kind, this.storedId(id));
    return document && { ...document, id };
  }
}

class JoinsKeys extends MemoryViews {
  protected override rowsKey(stream: string, epoch: number, kind: string): string {
    return stream === '0.events' || kind === 'events'
      ? super.rowsKey(stream, epoch, kind)
      : `${epoch}#${stream}#${kind}`;
  }
}

class OrdersByUtf16 extends MemoryViews {
  protected override compareIds(a: string, b: string): number {
    return a < b ? -1 : a > b ? 1 : 0;
  }
}

class RepeatsAfter extends MemoryViews {
  override async documents(...args: Parameters<MemoryViews['documents']>): Promise<DocumentPage> {
    const [stream, kind, after, limit] = args;
    const page = await super.documents(...args);
    const repeated = after === 'b' && limit > 2 ? await this.document(stream, kind, after) : null;
    return repeated ? { ...page, documents: [repeated, ...page.documents] } : page;
  }
}

class StartsAboveTheEmptyId extends MemoryViews {
  protected override isAfter(id: string, after: string | null): boolean {
    return compareUtf8(id, after ?? '') > 0;
  }
}

class PromisesAnEmptyPage extends MemoryViews {
  override async documents(...args: Parameters<MemoryViews['documents']>): Promise<DocumentPage> {
    const page = await super.documents(...args);
    return page.documents.length === args[3] ? { ...page, next: page.documents.at(-1)!.id } : page;
  }
}

class CountsFields extends MemoryViews {
  protected override isFull(documents: readonly Document[], limit: number, bytes: number, bytesMax: number): boolean {
    const fields = documents.reduce((sum, document) => sum + document.fields.size, 0);
    return fields >= limit || super.isFull(documents, limit, bytes, bytesMax);
  }
}

class IgnoresBytesMax extends MemoryViews {
  protected override isFull(documents: readonly Document[], limit: number): boolean {
    return documents.length >= limit;
  }
}

class ShowsDeleted extends MemoryViews {
  protected override undeleted(document: Document): Document {
    return super.undeleted(document) ?? document;
  }
}

/** Deletes only documents that nobody writes to again. */
class KeepsFieldsOfDeleted extends MemoryViews {
  protected override undeleted(document: Document): Document | null {
    return super.undeleted(document) && document;
  }
}

class IgnoresLte extends MemoryViews {
  protected override isMeant(document: Document, where: Where): boolean {
    return super.isMeant(
      document,
      where.filter(({ test }) => test !== 'lte'),
    );
  }
}

class MeetsAnyCondition extends MemoryViews {
  protected override isMeant(document: Document, where: Where): boolean {
    const ofOneField = new Set(where.map(({ field }) => field)).size < 2;
    return ofOneField
      ? super.isMeant(document, where)
      : where.some((condition) => super.isMeant(document, [condition]));
  }
}

export const documentMutants: Mutants = {
  showsDeleted: (store) => new ShowsDeleted(store),
  keepsFieldsOfDeleted: (store) => new KeepsFieldsOfDeleted(store),
  ignoresLte: (store) => new IgnoresLte(store),
  meetsAnyCondition: (store) => new MeetsAnyCondition(store),
  rewritesValues: (store) => new RewritesValues(store),
  endsIdsAtNul: (store) => new EndsIdsAtNul(store),
  escapesOneWay: (store) => new EscapesOneWay(store),
  joinsKeys: (store) => new JoinsKeys(store),
  ordersByUtf16: (store) => new OrdersByUtf16(store),
  repeatsAfter: (store) => new RepeatsAfter(store),
  startsAboveTheEmptyId: (store) => new StartsAboveTheEmptyId(store),
  promisesAnEmptyPage: (store) => new PromisesAnEmptyPage(store),
  countsFields: (store) => new CountsFields(store),
  ignoresBytesMax: (store) => new IgnoresBytesMax(store),
};
