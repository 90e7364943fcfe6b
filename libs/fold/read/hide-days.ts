// The days of a stored group serve only queries, and no response shows them.
import type { Document } from '@tidemark/views';
import { BODY } from '../ordered-fold.ts';
import type { Total } from '../totals/total.ts';
import type { Reader } from './merge.ts';

/** Reads the groups of `total` without their days. For any other kind it is null. */
export function hidingDays(reader: Reader, total: Total | null): Reader {
  if (total === null) return reader;
  return {
    async document(...args) {
      const document = await reader.document(...args);
      return document && hideDays(document, total);
    },
    async documents(...args) {
      const page = await reader.documents(...args);
      return { ...page, documents: page.documents.map((document) => hideDays(document, total)) };
    },
  };
}

function hideDays(document: Document, total: Total): Document {
  const field = document.fields.get(BODY);
  const body = field?.members.get('');
  if (field === undefined || body === undefined) return document;
  const members = new Map(field.members).set('', { ...body, value: total.daysMember.removeFrom(body.value) });
  return { ...document, fields: new Map(document.fields).set(BODY, { ...field, members }) };
}
