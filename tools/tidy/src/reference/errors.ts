import { Fault, type FaultCode } from '@tidemark/kernel';
import { faultResponse } from '@tidemark/service-kit/plain';
import type { SourceFile } from '../source.ts';
import { type Blocks, code, prose, table } from './markdown.ts';

export const ERRORS_PAGE = 'docs/errors.md';
export const FAULT_SOURCE = 'libs/kernel/fault.ts';

const UNION = /^export type FaultCode =([^]*?');$/m;
const MEMBER = /(?:\/\*\* (.+) \*\/\s+)?\| '(\w+)'/g;

/** The meaning of a code is the comment above it in `FaultCode`. Status and outcome are those of a real response. */
export function errorBlocks(source: SourceFile): Blocks {
  const members = [...(UNION.exec(source.text)?.[1] ?? '').matchAll(MEMBER)];
  if (members.length === 0) throw new Error(`${source.path}: has no union FaultCode`);
  const rows = members.map(([, meaning, name = '']) => {
    if (meaning === undefined) throw new Error(`${source.path}: ${name} needs a doc comment of one line`);
    const fault = new Fault(name as FaultCode, '');
    return [code(name), String(faultResponse(fault).status), code(fault.outcome), prose(meaning, ERRORS_PAGE)];
  });
  return { codes: table(['Code', 'Status', '`Tidemark-Outcome`', 'Meaning'], rows) };
}
