import { asFault, Fault, lowest } from '@tidemark/kernel';
import {
  CHAIN_START,
  type LifetimeEffect,
  type Segment,
  type SequencedOp,
  type StreamLifetime,
} from '@tidemark/op-store';
import { I64_MAX } from '@tidemark/wire';
import { agedThrough, type Holder, holdersOf, isSurplus, noted, reachedBy, restMs } from './due.ts';
import { changeStream, enabledLog, type LifetimeParts, provedPage } from '../parts.ts';
import type { Rule } from './rules.ts';
import { checkSegment, readSegment } from '../read/segment-cache.ts';
import { chained, fileOf, lineOf, SegmentDraft } from '../read/segment.ts';
import { printOf, Sweep } from './sweep.ts';

export interface CutParts extends LifetimeParts {
  /** Ops of a full segment, and of one transaction of a cut. Defaults: 10,000, and the pace of the store or 250. */
  readonly segmentOps?: number;
  readonly partOps?: number;
  readonly metrics: { cut(how: 'archived' | 'deleted', ops: number): void };
}

/** A reader that keeps a due op in the database. */
export interface Held {
  readonly by: Holder;
  readonly sinceMs: number;
}

const SEGMENT_OPS = 10_000;
const SEGMENT_BYTES = 4 * 1024 * 1024;
/** Keeps the row of a segment small. */
const SEGMENT_GAPS = 1000;
/** Appends wait for one read or transaction of this size. */
const PART_OPS = 250;

/**
 * Applies a rule to one stream, in steps. A relay may die after any of them, and several may run them at once (LIF-3):
 *
 *     list:  read ops ─▶ store the file ─▶ read it back ─▶ list the segment
 *     cut:   compare file and database again ─▶ part by part: keep the ids, remove the ops and raise the floor in one transaction
 *            on DynamoDB: raise the floor over the whole segment ─▶ remove the ops (sweep.ts)
 *
 * Each step decides on one version of the stream's lifetime and saves by compare-and-set. Leases and erasures fail that too, so they always hold.
 */
export class StreamCut {
  held: Held | null = null;
  readonly #parts: CutParts;
  readonly #stream: string;
  readonly #rule: Rule;
  /** The newest op when the work began. It and later ops stay, so the work ends. */
  readonly #head: bigint;
  #aged = 0n;
  /** The segment that was compared last, with the seqs that the database had of it. */
  #compared: { readonly segment: Segment; readonly seqs: readonly bigint[] } | null = null;
  #drafted: SegmentDraft | undefined;
  #hasUnlisted = false;
  /** Why ops could not be listed. Those before them are still cut. */
  #unreadable: Fault | null = null;

  constructor(parts: CutParts, stream: string, head: bigint, rule: Rule) {
    this.#parts = parts;
    this.#stream = stream;
    this.#head = head;
    this.#rule = rule;
  }

  /** Notes the time of the head. Call it before `run`. */
  async note(): Promise<void> {
    const atMs = this.#parts.clock.now();
    const life = await changeStream(this.#parts.lifetime, this.#stream, (life) => {
      const heads = noted(life.heads, { atMs, seq: this.#head }, this.#rule.ageMs);
      // Folds report only streams that have a stored lifetime.
      return heads === life.heads && life.version > 0n ? null : { heads };
    });
    this.#aged = agedThrough(life, this.#rule, this.#head, atMs);
  }

  /** Does all that is due, while `mayGoOn`. Answers how long the stream needs no further run, unless it is appended to. */
  async run(mayGoOn: () => Promise<boolean>): Promise<number> {
    const { lifetime } = this.#parts;
    const sweep = lifetime.kind === 'two_phase' ? new Sweep({ ...this.#parts, lifetime }, this.#stream) : null;
    while (await mayGoOn()) {
      const life = await this.#parts.lifetime.stream(this.#stream);
      // The next run purges it first.
      if (life.listStart !== life.erasedThrough) break;
      if (!((await sweep?.step(life)) || (await this.#cut(life)) || (await this.#list(life))))
        return this.#finish(mayGoOn);
    }
    return 0;
  }

  /** False: there is nothing to cut. */
  async #cut(life: StreamLifetime): Promise<boolean> {
    const { lifetime, clock } = this.#parts;
    const segment = life.floor < life.listed ? await lifetime.segmentAbove(this.#stream, life.floor) : null;
    if (life.floor < (segment?.after ?? life.listed) && lifetime.kind === 'two_phase') return this.#unlistTorn(life);
    if (segment === null) return false;
    if (segment.digest === null && !this.#rule.deletes) return this.#unlist(life, segment, 'its rule archives now');
    const isDue = segment.after < life.floor || segment.last <= this.#aged || isSurplus(life, this.#rule, segment);
    // After a failover the head may be lower than when the work began.
    if (!isDue || (await lifetime.lastOp(this.#stream, I64_MAX)) <= segment.last) return false;
    const holders = holdersOf(life, (await enabledLog(lifetime)).folds, clock.now());
    const by = holders.find(({ through }) => through < segment.last);
    this.held = by ? { by, sinceMs: life.heldSinceMs ?? clock.now() } : null;
    if (by) return false;
    if (segment.digest === null) await this.#delete(life, segment);
    else if (this.#compared?.segment.digest === segment.digest) await this.#move(life, segment, this.#compared.seqs);
    else await this.#compare(life, segment);
    return true;
  }

  /** The file may have been written months ago (LIF-2). */
  async #compare(life: StreamLifetime, segment: Segment): Promise<void> {
    try {
      let chain = await this.#chainAtFloor(life, segment);
      const seqs: bigint[] = [];
      await this.#eachOp(life.floor, segment.last, (op) => {
        chain = chained(chain, lineOf(op));
        return seqs.push(op.seq) <= segment.ops;
      });
      if (chain !== segment.chain)
        throw new Fault('corrupt', `the database differs from ${fileOf(this.#stream, segment)}`);
      this.#compared = { segment, seqs };
    } catch (thrown) {
      if (asFault(thrown).code !== 'corrupt') throw thrown;
      await this.#unlist(life, segment, asFault(thrown).message);
    }
  }

  /** Checks the file too. The floor is within it if a cut broke off. */
  async #chainAtFloor({ floor }: StreamLifetime, segment: Segment): Promise<string> {
    const { archive } = this.#parts;
    if (floor <= segment.after) return checkSegment(archive, this.#stream, segment).then(() => segment.prev);
    const text = await readSegment(archive, this.#stream, segment);
    return [...text.lines(0n, floor)].reduce(chained, segment.prev);
  }

  /** Takes the oldest segment above the floor and all later ones off the list, so that they are written again. */
  async #unlist(life: StreamLifetime, segment: Pick<Segment, 'after' | 'prev'>, reason: string): Promise<true> {
    const { version, erasedThrough } = await this.#parts.lifetime.stream(this.#stream);
    if (version !== life.version || erasedThrough !== life.erasedThrough) return true;
    if (segment.after < life.floor || this.#hasUnlisted) throw new Fault('corrupt', reason);
    this.#parts.log.warn({ stream: this.#stream, reason }, 'segments are written again from the database');
    const emptied = { listed: segment.after, chain: segment.prev, keptOps: 0, keptBytes: 0, lookAt: 0n };
    this.#hasUnlisted = await this.#save({ ...life, ...emptied });
    return true;
  }

  /** A backup of DynamoDB may have the end of the list without its segment. */
  async #unlistTorn(life: StreamLifetime): Promise<true> {
    const { floor, listStart } = life;
    const before = floor > listStart ? await this.#parts.lifetime.segmentAbove(this.#stream, floor - 1n) : null;
    const reason = `no segment is listed for seq ${floor + 1n}`;
    return this.#unlist(life, { after: floor, prev: before?.chain ?? CHAIN_START }, reason);
  }

  async #move(life: StreamLifetime, segment: Segment, seqs: readonly bigint[]): Promise<void> {
    const first = seqs.findIndex((seq) => seq > life.floor);
    const partOps = this.#parts.partOps ?? (await this.#pacedOps('cut'));
    const part = seqs.slice(first, this.#parts.lifetime.kind === 'two_phase' ? undefined : first + partOps);
    const next = { ...raised(life, segment, part.at(-1)!), archivedOps: life.archivedOps + part.length };
    if (await this.#save(next, { cut: { after: life.floor } })) this.#parts.metrics.cut('archived', part.length);
  }

  async #delete(life: StreamLifetime, segment: Segment): Promise<void> {
    // Claims are answered from the segment, and a restored table may lack some of its ops.
    if (segment.prints && (await enabledLog(this.#parts.lifetime)).bases.some((base) => segment.last <= base)) {
      const { chain } = await this.#draft(
        { ...life, listed: segment.after, chain: segment.prev },
        segment.last,
        Infinity,
      );
      if (chain !== segment.chain) return void (await this.#unlist(life, segment, 'the restored database differs'));
    }
    const snapshot = this.#rule.snapshot?.replaceAll('{stream}', encodeURIComponent(this.#stream)) ?? null;
    const next = { ...raised(life, segment, segment.last), ruleDeletedThrough: segment.last, snapshot, archivedOps: 0 };
    if (await this.#save(next, { cut: { after: life.floor } })) this.#parts.metrics.cut('deleted', segment.ops);
  }

  /** Lists the next segment if it is full, or due by its age. False: there is none. */
  async #list(life: StreamLifetime): Promise<boolean> {
    const { segmentOps = SEGMENT_OPS, partOps = PART_OPS, archive } = this.#parts;
    const { deletes, ops, bytes } = this.#rule;
    // A segment without a file is deleted in one transaction.
    const opsMax = deletes ? partOps : segmentOps;
    if (this.#aged > life.listed && this.held === null) {
      const aged = await this.#draft(life, this.#aged, opsMax);
      if (aged.ops > 0) return this.#store(life, aged);
    }
    const wantsFull = deletes ? Math.min(ops, bytes) < Infinity : archive !== null;
    if (!wantsFull || this.#head < life.lookAt) return false;
    const draft = await this.#draft(life, this.#head - 1n, opsMax);
    if (isFull(draft, opsMax)) return this.#store(life, draft);
    // Not before it may be full or has doubled: otherwise each run would read the end of every stream.
    const more = BigInt(Math.min(draft.ops + 1, opsMax - draft.ops));
    return this.#unreadable === null && !(await this.#save({ ...life, lookAt: this.#head + more }));
  }

  async #draft(life: StreamLifetime, through: bigint, opsMax: number): Promise<SegmentDraft> {
    const draft = (this.#drafted = new SegmentDraft(life.listed, life.chain, this.#drafted));
    await this.#eachOp(life.listed, through, (op) => {
      draft.add(op.seq, lineOf(op));
      return !isFull(draft, opsMax);
    }).catch((thrown: unknown) => {
      if (asFault(thrown).code !== 'corrupt') throw thrown;
      this.#unreadable = asFault(thrown);
    });
    return draft;
  }

  async #store(life: StreamLifetime, draft: SegmentDraft): Promise<true> {
    const { lifetime, archive } = this.#parts;
    // If another relay has cut meanwhile, the draft takes those ops for burned seqs.
    if ((await lifetime.stream(this.#stream)).listed !== life.listed) return true;
    const { deletes } = this.#rule;
    const content = lifetime.kind === 'two_phase' && {
      burned: draft.burned,
      ...(deletes && { prints: draft.lines().map(printOf) }),
    };
    const segment = { ...(deletes ? draft.withoutFile() : await this.#write(draft)), ...content };
    const { bases } = await enabledLog(lifetime);
    const jumps = draft.burned.filter(([from, to]) => bases.some((base) => from <= base && base <= to));
    for (;;) {
      const now = await lifetime.stream(this.#stream);
      if (now.erasedThrough > segment.after) await archive?.remove(fileOf(this.#stream, segment));
      if (now.erasedThrough > segment.after || now.listed !== segment.after || now.chain !== segment.prev) return true;
      const kept = { keptOps: now.keptOps + segment.ops, keptBytes: now.keptBytes + segment.bytes };
      const end = { listed: segment.last, chain: segment.chain, jumps: [...now.jumps, ...jumps] };
      if (await this.#save({ ...now, ...kept, ...end }, { list: segment })) return true;
    }
  }

  async #write(draft: SegmentDraft): Promise<Segment> {
    const { archive } = this.#parts;
    const { segment, file } = await draft.pack(this.#stream);
    await archive?.put(fileOf(this.#stream, segment), file);
    await checkSegment(archive, this.#stream, segment);
    return segment;
  }

  async #finish(mayGoOn: () => Promise<boolean>): Promise<number> {
    const { lifetime, clock } = this.#parts;
    const { idsMs } = this.#rule;
    const heldSinceMs = this.held?.sinceMs ?? null;
    const life = await changeStream(lifetime, this.#stream, (life) => {
      const floors = noted(life.floors, { atMs: clock.now(), seq: life.floor }, idsMs);
      return floors === life.floors && heldSinceMs === life.heldSinceMs ? null : { floors, heldSinceMs };
    });
    const expired = reachedBy(life.floors, clock.now() - idsMs);
    if (expired > 0n) {
      await changeStream(lifetime, this.#stream, () => ({ idsForgottenThrough: expired }));
      await lifetime.forgetIds(this.#stream, expired, mayGoOn);
      await changeStream(lifetime, this.#stream, (life) => ({
        floors: life.floors.filter(({ seq }) => seq > expired),
      }));
    }
    if (this.#unreadable !== null) throw this.#unreadable;
    return this.held ? 0 : restMs(life, this.#rule, this.#head);
  }

  /** Visits ops of the database while `visit` answers true, up to an unproved hole. Fault `corrupt` at an unreadable one. */
  async #eachOp(after: bigint, through: bigint, visit: (op: SequencedOp) => boolean): Promise<void> {
    const { lifetime, clock, sleeper } = this.#parts;
    for (let from = after; from < through;) {
      const startedAtMs = clock.monotonic();
      const limit = Number(lowest(BigInt(await this.#pacedOps('read')), through - from));
      const page = await provedPage(this.#parts, this.#stream, from, limit, SEGMENT_BYTES);
      for (const seen of page) {
        if (seen.seq > through) return;
        if (seen.op === null) throw new Fault('corrupt', seen.problem);
        if (!visit(seen)) return;
        // A push needs several turns of the event loop, and would wait for a whole page in each.
        if (seen.seq % 16n === 0n) await sleeper.sleep(0);
      }
      from = page.at(-1)?.seq ?? through;
      await (lifetime.kind === 'transactional' && lifetime.pace ? this.#rest(startedAtMs) : sleeper.sleep(0));
    }
  }

  async #pacedOps(step: 'read' | 'cut'): Promise<number> {
    const { lifetime } = this.#parts;
    return lifetime.kind === 'transactional' && lifetime.pace ? lifetime.pace(step) : PART_OPS;
  }

  async #save(life: StreamLifetime, effect?: LifetimeEffect): Promise<boolean> {
    const startedAtMs = this.#parts.clock.monotonic();
    const isSaved = await this.#parts.lifetime.save(this.#stream, life, effect);
    await this.#rest(startedAtMs);
    return isSaved;
  }

  /** Leaves the log to appends for as long as the step took. */
  #rest(startedAtMs: number): Promise<void> {
    const { clock, sleeper } = this.#parts;
    return sleeper.sleep(Math.min(clock.monotonic() - startedAtMs, 1000));
  }
}

const isFull = ({ ops, bytes, burned }: SegmentDraft, opsMax: number): boolean =>
  ops >= opsMax || bytes >= SEGMENT_BYTES || burned.length >= SEGMENT_GAPS;

function raised(life: StreamLifetime, { last, ops, bytes }: Segment, floor: bigint): StreamLifetime {
  const kept = floor < last ? {} : { keptOps: life.keptOps - ops, keptBytes: life.keptBytes - bytes };
  return { ...life, ...kept, floor, heldSinceMs: null };
}
