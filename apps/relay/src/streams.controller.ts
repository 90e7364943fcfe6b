import { Controller, Delete, Get, Inject, Param, Query, Req } from '@nestjs/common';
import type { FastifyRequest } from 'fastify';
import { Fault } from '@tidemark/kernel';
import type { LifetimeParts } from '@tidemark/lifetime';
import type { Layouts, OpStore, StreamOrder } from '@tidemark/op-store';
import { type AnnounceErasure, type EraseOptions, eraseStream, type TableConsumers } from '@tidemark/relay';
import { callOf, type Logger, once } from '@tidemark/service-kit';
import { parseListLimit } from '@tidemark/wire';
import type { ErasedStream, Paged, Split, StreamDescription, StreamEnds, StreamHead } from '@tidemark/wire/responses';
import { ANNOUNCE_ERASURE, CONSUMERS, LAYOUTS, LIFETIME, LOG, OP_STORE } from './tokens.ts';

export function orderOf(query: Record<string, unknown>): StreamOrder {
  const order = once(query, 'order') ?? 'id';
  if (order !== 'id' && order !== 'store') throw new Fault('malformed', 'order: must be id or store');
  return order;
}

/** The operator's routes for the streams of the log (RLY-19). Each erasure is logged with its caller. */
@Controller('v1/streams')
export class StreamsController {
  readonly #opStore: OpStore;
  readonly #eraseOptions: EraseOptions;
  readonly #parts: LifetimeParts | null;
  readonly #layouts: Layouts;

  constructor(
    @Inject(OP_STORE) opStore: OpStore,
    @Inject(LOG) log: Pick<Logger, 'warn'>,
    @Inject(ANNOUNCE_ERASURE) announceErasure: AnnounceErasure,
    @Inject(LIFETIME) parts: LifetimeParts | null,
    @Inject(CONSUMERS) consumers: TableConsumers,
    @Inject(LAYOUTS) layouts: Layouts,
  ) {
    this.#layouts = layouts;
    this.#parts = parts;
    this.#opStore = opStore;
    this.#eraseOptions = { opStore, layouts, consumers: consumers.rows, announceErasure, log };
  }

  @Get()
  async list(@Query() query: Record<string, unknown>): Promise<Paged<'streams', StreamHead>> {
    const limit = parseListLimit(once(query, 'limit'));
    const page = await this.#opStore.streams(once(query, 'after') ?? null, limit, orderOf(query));
    const next = page.length < limit ? null : (page.at(-1)?.stream ?? null);
    return { streams: page, next };
  }

  /** Takes time proportional to the length of the stream. */
  @Get(':stream')
  async describe(@Param('stream') stream: string): Promise<StreamDescription> {
    const { head, burned } = await this.#opStore.describe(stream);
    return { stream, head, burned, ...(await this.#splitOf(stream)) };
  }

  /** Does not read the ops. */
  @Get(':stream/head')
  async head(@Param('stream') stream: string): Promise<StreamEnds> {
    const floor = await this.#opStore.floor(stream);
    const head = await this.#opStore.head(stream);
    const bases = (await this.#parts?.lifetime.log())?.bases ?? [];
    const erased_through = (await this.#parts?.database.floor(stream)) ?? floor;
    return {
      stream,
      head,
      floor,
      erased_through,
      ...(bases.length > 0 && { bases }),
      ...(await this.#splitOf(stream)),
    };
  }

  @Delete(':stream')
  async erase(@Param('stream') stream: string, @Req() request: FastifyRequest): Promise<ErasedStream> {
    return eraseStream(this.#eraseOptions, stream, callOf(request));
  }

  async #splitOf(stream: string): Promise<Split> {
    const layout = await this.#layouts.of(stream);
    return layout === null ? {} : { partitions: layout.partitions };
  }
}
