import type { Compiled } from './compile.ts';

export type SchemaCompiler = (document: object | boolean) => Compiled;

/** Loads the schema engine, which costs memory that a service without schemas does not need. */
export async function loadSchemaCompiler(): Promise<SchemaCompiler> {
  const { compileSchema } = await import('./compile.ts');
  return compileSchema;
}
