import { randomUUID } from 'node:crypto';
import { type AttributeValue, DynamoDBClient, GetItemCommand } from '@aws-sdk/client-dynamodb';
import { NOTHING_FOLDED, type RegisterChange, type RemoveChange, type Views, NO_REVISIONS } from '../../port.ts';
import { createViewsTable } from '../../dynamodb/tables.ts';
import { keyOf } from '../../dynamodb/views-table.ts';

/** Stand-ins take any credentials, but want some. */
export const SPEC_AWS = { region: 'us-east-1', credentials: { accessKeyId: 'spec', secretAccessKey: 'spec' } };

const opened = new Map<string, DynamoDBClient>();

afterAll(() => opened.forEach((client) => client.destroy()));

/** One for all tests that ask alike: making one takes longer than a small test. */
export function specClient(endpoint: string, maxAttempts = 3): DynamoDBClient {
  const key = `${endpoint} ${maxAttempts}`;
  const client = opened.get(key) ?? new DynamoDBClient({ ...SPEC_AWS, endpoint, maxAttempts });
  opened.set(key, client);
  return client;
}

/** A table of its own in a stand-in, for one test. */
export interface SpecTable {
  readonly client: DynamoDBClient;
  readonly table: string;
  item(stream: string, sk: string): Promise<Record<string, AttributeValue> | undefined>;
}

export async function specTable(endpoint: string): Promise<SpecTable> {
  const client = specClient(endpoint);
  const table = `views_${randomUUID()}`;
  await createViewsTable(client, table, { sleep: async () => {} });
  return {
    client,
    table,
    item: async (stream, sk) => {
      const command = new GetItemCommand({ TableName: table, Key: keyOf(stream, sk), ConsistentRead: true });
      return (await client.send(command)).Item;
    },
  };
}

export const STREAM = '0.events';

export function change(id: string, lamport: number, overrides: Partial<RegisterChange> = {}): RegisterChange {
  const version = { rank: 0n, lamport: BigInt(lamport), site: 0n, seq: BigInt(lamport) };
  const cell = { kind: 'events', id, field: 'body', shape: 'register', member: '' } as const;
  return { effect: 'register', ...cell, value: String(lamport), rule: 'higher', version, ...overrides };
}

/** Adds of the members, to a set. */
export function adds(id: string, members: readonly string[]): RegisterChange[] {
  return members.map((member) => change(id, 1, { field: 'labels', shape: 'set', member, rule: 'lower' }));
}

export function remove(id: string, member: string): RemoveChange {
  return { effect: 'remove', kind: 'events', id, field: 'labels', shape: 'set', member, seq: 9n };
}

export async function show(views: Views): Promise<void> {
  await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
}

export async function bodyOf(views: Views, id: string): Promise<string | undefined> {
  return (await views.document(STREAM, 'events', id))?.fields.get('body')?.members.get('')?.value;
}

export function tags(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `tag-${String(at).padStart(3, '0')}`);
}
