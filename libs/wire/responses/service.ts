type Names = '*' | readonly string[];

export interface Identity {
  /** Null if the service has no authentication. */
  name: string | null;
  grants: readonly { actions: readonly string[]; tenants: Names; streams: Names }[];
}

export interface Stats {
  instance: string;
  host: string;
  pid: number;
  time: string;
  uptime_ms: number;
  counters: Record<string, number>;
}

export type Ready = { status: string; checks?: Record<string, string>; warnings?: readonly string[] };

export interface ListedTable<Schema = unknown, Total = unknown> {
  name: string;
  id_field: string | readonly string[];
  require_id: boolean;
  /** Null means that ids are remembered forever. */
  retention_secs: number | null;
  ordered: boolean;
  schema_hash: string | null;
  sender?: { format: string } | undefined;
  /** This and the following fields are copied from the table's file. */
  schema?: Schema | null;
  indexed?: readonly string[];
  revision?: number;
  totals?: Record<string, Total>;
}

export type TableList<Schema = unknown, Total = unknown> = { tables: readonly ListedTable<Schema, Total>[] };
export type Ingested = { ok?: true; duplicate?: true };
