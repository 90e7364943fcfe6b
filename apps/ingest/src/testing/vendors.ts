import { createHmac } from 'node:crypto';
import { fixedTables, loadSchemaCompiler } from '@tidemark/ingest';
import { SECRET, senderTable } from '@tidemark/ingest/testing';
import type { SenderSettings } from '@tidemark/tables';
import { decodeEvent } from '@tidemark/wire';
import { startIngest } from './ingest.ts';

export const VENDORS = ['shopify', 'slack', 'paddle', 'linear'] as const;
export type Vendor = (typeof VENDORS)[number];

export interface Delivery {
  readonly headers: Record<string, string>;
  readonly body: string;
}

export const DATA = '{ "name": "Zoë 😀", "token": "kept", "amount": 9007199254740993.10 }';

/** A request as the vendor sends it. vendors.release.spec.ts checks it with the vendor's library. */
export function deliveryOf(
  vendor: Vendor,
  id: string,
  nowMs: number,
  { secret = SECRET, body = bodyOf(vendor, id, nowMs) } = {},
): Delivery {
  const seconds = String(Math.floor(nowMs / 1000));
  const sign = (prefix: string, encoding: 'hex' | 'base64' = 'hex') =>
    createHmac('sha256', secret)
      .update(prefix + body)
      .digest(encoding);
  const headers = {
    shopify: {
      'x-shopify-hmac-sha256': sign('', 'base64'),
      'x-shopify-webhook-id': id,
      'x-shopify-event-id': 'one-action',
      'x-shopify-topic': 'orders/create',
      'x-shopify-shop-domain': 'shop.example',
      'x-shopify-api-version': '2026-01',
    },
    slack: { 'x-slack-signature': `v0=${sign(`v0:${seconds}:`)}`, 'x-slack-request-timestamp': seconds },
    paddle: { 'paddle-signature': `ts=${seconds};h1=${'0'.repeat(64)};h1=${sign(`${seconds}:`)}` },
    linear: { 'linear-signature': sign(''), 'linear-delivery': id },
  };
  return { headers: { 'content-type': 'application/json', ...headers[vendor] }, body };
}

function bodyOf(vendor: Vendor, id: string, nowMs: number): string {
  return {
    shopify: DATA,
    slack: `{"event":${DATA},"token":"legacy-secret","type":"event_callback","event_id":"${id}"}`,
    paddle: `{"event_id":"${id}","notification_id":"ntf_${nowMs}","event_type":"customer.created","data":${DATA}}`,
    linear: `{"type":"Issue","data":${DATA},"webhookId":"one-webhook","webhookTimestamp":${nowMs}}`,
  }[vendor];
}

/** Ingest with a table for each vendor, and the `json` table `plain`. */
export async function startVendors() {
  const tables = [...VENDORS.map((vendor) => senderTable(vendor, vendor)), senderTable('plain', 'json')];
  const ingest = await startIngest(fixedTables({ '0': tables }));
  const publish = jest.spyOn(ingest.broker, 'publish');
  return {
    ...ingest,
    /** Does what an edit of the table's file would. */
    setOptions(vendor: Vendor, options: Partial<SenderSettings>): void {
      Object.assign(tables[VENDORS.indexOf(vendor)]!.sender!, options);
    },
    async setSchema(vendor: Vendor, document: object): Promise<void> {
      const compiled = (await loadSchemaCompiler())(document);
      if (compiled.kind === 'refused') throw new Error(compiled.reason);
      Object.assign(tables[VENDORS.indexOf(vendor)]!, { schema: compiled.schema });
    },
    events: () => publish.mock.calls.map(([, body]) => decodeEvent(body)),
    async deliver(table: string, delivery: Delivery): Promise<string> {
      const response = await fetch(`${ingest.url}/v1/in/0/${table}`, { method: 'POST', ...delivery });
      return `${response.status} ${await response.text()}`;
    },
  };
}
