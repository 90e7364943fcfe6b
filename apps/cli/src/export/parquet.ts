import { constants, zstdCompressSync } from 'node:zlib';
import type { SchemaElement } from 'hyparquet';
import { ByteWriter, ParquetWriter } from 'hyparquet-writer';
import { amountOf } from '@tidemark/fold/decimal';
import { Periods } from '@tidemark/fold/periods';
import { findIn, JsonNumber, type JsonValue, type Op, readJson } from '@tidemark/wire';
import { textOf } from '../reading/rows.ts';
import { type Column, OWN_COLUMNS, type Type } from './columns.ts';
import { type Footer, FOOTER_KEY } from './files.ts';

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
  readonly #columns: readonly (Column & { readonly periods: Periods })[];
  readonly #bytes = new ByteWriter();
  readonly #writer: ParquetWriter;
  /** The events of a request share their arrival. */
  #arrival: { readonly text: string; readonly cell: Cell } = { text: '', cell: null };

  constructor(columns: readonly Column[], unfit: Footer['unfit'] = []) {
    this.unfit = new Map(unfit);
    this.#columns = columns.map((column) => ({ ...column, periods: new Periods('day', column.zone ?? 'UTC') }));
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

  async finish(footer: Footer): Promise<Uint8Array> {
    this.#writer.kvMetadata = [{ key: FOOTER_KEY, value: JSON.stringify(footer) }];
    await this.#writer.finish();
    return this.#bytes.getBytes();
  }

  #rowOf(seq: bigint, { opId, wallClock, value }: Op): Cell[] {
    const record = recordOf(value);
    const unfit: string[] = [];
    const row = this.#columns.map(({ name, field, type, periods }) => {
      const found = record === undefined ? null : findIn(record, field);
      if (found?.kind === 'absent' || (found?.kind === 'value' && found.value === null)) return null;
      const cell = found?.kind === 'value' ? cellOf(found.value, type, periods) : null;
      if (cell === null) unfit.push(name);
      return cell;
    });
    if (wallClock !== this.#arrival.text) this.#arrival = { text: wallClock, cell: cellOf(wallClock, 'time', UTC) };
    if (this.#arrival.cell === null) unfit.push('_arrived_at');
    for (const name of unfit) this.unfit.set(name, (this.unfit.get(name) ?? 0) + 1);
    const bytes = value === null ? null : Buffer.from(value);
    this.recordBytes += bytes?.length ?? 0;
    row.push(seq, Buffer.from(opId), this.#arrival.cell, unfit.length > 0 ? JSON.stringify(unfit) : null, bytes);
    return row;
  }
}

/** The value of a pushed op need not be JSON. */
function recordOf(value: string | null): JsonValue | undefined {
  try {
    return readJson(value ?? '');
  } catch {
    return undefined;
  }
}

/** Reads amounts and times as totals do. Null if the value does not fit. */
function cellOf(value: JsonValue, type: Type, periods: Periods): Cell {
  switch (type) {
    case 'text':
      return textOf(value);
    case 'boolean':
      return typeof value === 'boolean' ? value : null;
    case 'integer': {
      const units = unitsOf(value, 0);
      return units !== null && BigInt.asIntN(64, units) === units ? units : null;
    }
    case 'decimal': {
      const units = unitsOf(value, 18);
      return units !== null && (units < 0n ? -units : units) < POWERS[38]! ? units : null;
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

/** The amount times 10^`scale`, or null if that is no whole number. */
function unitsOf(value: JsonValue, scale: number): bigint | null {
  const amount = amountOf(value);
  if (amount === null) return null;
  if (amount.scale <= scale) return amount.units * POWERS[scale - amount.scale]!;
  const divisor = 10n ** BigInt(amount.scale - scale);
  return amount.units % divisor === 0n ? amount.units / divisor : null;
}
