import { createHmac, createSecretKey } from 'node:crypto';
import { SENDER_ID_FIELDS, type SenderFormat, isSigned } from '@tidemark/tables';
import { type TableSettings, openTable } from '../tables.ts';

/** The key of every signed table of `senderTable`. */
export const SECRET = 'a-secret-of-the-test';

export const senderTable = (name: string, format: SenderFormat): TableSettings => ({
  ...openTable(name),
  idField: SENDER_ID_FIELDS[format],
  sender: isSigned(format)
    ? { format, secret: name, keys: [createSecretKey(Buffer.from(SECRET))] }
    : { format, secret: null, keys: [] },
});

/** The headers with which GitHub would deliver the body. */
export const githubHeaders = (id: string, body: string | Uint8Array, secret = SECRET): Record<string, string> => ({
  'content-type': 'application/json',
  'x-github-delivery': id,
  'x-github-event': 'push',
  'x-hub-signature-256': `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`,
});
