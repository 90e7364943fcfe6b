import { constants, zstdCompressSync } from 'node:zlib';
import type { SchemaElement } from 'hyparquet';
import { ByteWriter, ParquetWriter } from 'hyparquet-writer';
import { amountOf } from '@tidemark/fold/decimal';
import { Periods } from '@tidemark/fold/periods';
import { findIn, JsonNumber, type JsonValue, type Op } from '@tidemark/wire';
import { textOf } from '../reading/rows.ts';
import { type ExportColumn, OWN_COLUMNS, parseRecord, type Type } from './columns.ts';
import { type ParquetFooter, FOOTER_KEY } from './files.ts';

type Cell = string | Buffer | boolean | bigint | number | null;

const POWERS = Array.from({ length: 39 }, (_, exponent) => 10n ** BigInt(exponent));
const UTC = new Periods('day', 'UTC');

const ELEMENTS: Record<Type, Omit<SchemaElement, 'name'>> = {
  text: { type: 'BYTE_ARRAY', converted_type: 'UTF8' },
  boolean: { type: 'BOOLEAN' },
  integer: { type: 'INT64' },
  decimal: { type: 'FIXED_LEN_BYTE_ARRAY', type_length: 16, converted_type: 'DECIMAL', precision: 38, scale: 18 },
  time: { type: 'INT64', logical_type: { type: 'TIMESTAMP', isAdjustedToUTC: true, unit: 'MILLIS' } },
  double: { type: 'DOUBLE' },
};

/** With the checksum, a reader notices damaged values. */
const params = { [constants.ZSTD_c_checksumFlag]: 1, [constants.ZSTD_c_compressionLevel]: 1 };
const ZSTD = (bytes: Uint8Array) => zstdCompressSync(bytes, { params });

/** One file in the making. Only its compressed bytes stay in memory. */
export class ParquetFile {
  rows = 0;
  recordBytes = 0;
  /** How many values of each column did not fit, including those of earlier files. */
  readonly unfit: Map<string, number>;
  /** The same for decimals that were rounded. */
  readonly rounded: Map<string, number>;
  readonly #columns: readonly (ExportColumn & { readonly periods: Periods; readonly onRounded: () => void })[];
  readonly #bytes = new ByteWriter();
  readonly #writer: ParquetWriter;
  /** The events of a request share their arrival. */
  #arrival: { readonly text: string; readonly cell: Cell } = { text: '', cell: null };

  constructor(columns: readonly ExportColumn[], previous: ParquetFooter | null) {
    this.unfit = new Map(previous?.unfit);
    this.rounded = new Map(previous?.rounded);
    this.#columns = columns.map((column) => ({
      ...column,
      periods: new Periods('day', column.zone ?? 'UTC'),
      onRounded: () => increment(this.rounded, column.name),
    }));
    const all = [...columns.map(({ name, type }) => [name, type] as const), ...Object.entries(OWN_COLUMNS)];
    const leaves = all.map(([name, type]): SchemaElement => ({ name, repetition_type: 'OPTIONAL', ...ELEMENTS[type] }));
    const schema = [{ name: 'root', num_children: all.length }, ...leaves];
    this.#writer = new ParquetWriter({ writer: this.#bytes, schema, codec: 'ZSTD', compressors: { ZSTD } });
  }

  /** Adds the events as one row group. */
  async add(events: readonly { readonly seq: bigint; readonly op: Op }[]): Promise<void> {
    const rows = events.map(({ seq, op }) => this.#rowOf(seq, op));
    const columnData = this.#writer.schema.slice(1).map(({ name, type }, at) => ({
      name,
      data: rows.map((row) => row[at]),
      // Bounds of unsorted texts, and dictionaries of unique values, would only cost time.
      statistics: type !== 'BYTE_ARRAY',
      ...(['_seq', '_op_id', '_record'].includes(name) && { encoding: 'PLAIN' as const }),
    }));
    await this.#writer.write({ columnData, rowGroupSize: rows.length });
    this.rows += rows.length;
  }

  async finish(footer: ParquetFooter): Promise<Uint8Array> {
    this.#writer.kvMetadata = [{ key: FOOTER_KEY, value: JSON.stringify(footer) }];
    await this.#writer.finish();
    return this.#bytes.getBytes();
  }

  #rowOf(seq: bigint, { opId, wallClock, value }: Op): Cell[] {
    const record = parseRecord(value);
    const unfit: string[] = [];
    const row = this.#columns.map(({ name, field, type, periods, onRounded }) => {
      const found = record === undefined ? null : findIn(record, field);
      if (found?.kind === 'absent' || (found?.kind === 'value' && found.value === null)) return null;
      const cell = found?.kind === 'value' ? cellOf(found.value, type, periods, onRounded) : null;
      if (cell === null) unfit.push(name);
      return cell;
    });
    if (wallClock !== this.#arrival.text) this.#arrival = { text: wallClock, cell: cellOf(wallClock, 'time', UTC) };
    if (this.#arrival.cell === null) unfit.push('_arrived_at');
    for (const name of unfit) increment(this.unfit, name);
    const bytes = value === null ? null : Buffer.from(value);
    this.recordBytes += bytes?.length ?? 0;
    row.push(seq, Buffer.from(opId), this.#arrival.cell, unfit.length > 0 ? JSON.stringify(unfit) : null, bytes);
    return row;
  }
}

function increment(counts: Map<string, number>, column: string): void {
  counts.set(column, (counts.get(column) ?? 0) + 1);
}

/** Reads amounts and times as totals do. Null if the value does not fit. */
function cellOf(value: JsonValue, type: Type, periods: Periods, onRounded?: () => void): Cell {
  switch (type) {
    case 'text':
      return textOf(value);
    case 'boolean':
      return typeof value === 'boolean' ? value : null;
    case 'integer': {
      const scaled = scaleAmount(value, 0);
      return scaled?.isExact && BigInt.asIntN(64, scaled.units) === scaled.units ? scaled.units : null;
    }
    case 'decimal': {
      const scaled = scaleAmount(value, 18);
      if (scaled === null || magnitudeOf(scaled.units) >= POWERS[38]!) return null;
      if (!scaled.isExact) onRounded?.();
      return scaled.units;
    }
    case 'time': {
      const ms = periods.instantOf(value);
      return ms === null ? null : BigInt(ms);
    }
    case 'double': {
      const number = value instanceof JsonNumber || amountOf(value) ? Number(textOf(value)) : NaN;
      return Number.isFinite(number) ? number : null;
    }
  }
}

/** The amount times 10^`scale`, rounded half to even. Null if the value is not an amount. */
function scaleAmount(value: JsonValue, scale: number): { units: bigint; isExact: boolean } | null {
  const amount = amountOf(value);
  if (amount === null) return null;
  if (amount.scale <= scale) return { units: amount.units * POWERS[scale - amount.scale]!, isExact: true };
  const divisor = 10n ** BigInt(amount.scale - scale);
  const truncated = amount.units / divisor;
  const twiceRest = 2n * magnitudeOf(amount.units % divisor);
  const roundsAway = twiceRest > divisor || (twiceRest === divisor && truncated % 2n !== 0n);
  const sign = amount.units < 0n ? -1n : 1n;
  return { units: roundsAway ? truncated + sign : truncated, isExact: twiceRest === 0n };
}

const magnitudeOf = (units: bigint): bigint => (units < 0n ? -units : units);
