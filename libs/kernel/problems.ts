/** What a schema found in a document, in the shape of a `ZodError`. */
interface SchemaError {
  readonly issues: readonly {
    readonly path: readonly PropertyKey[];
    readonly message: string;
    /** The names of unknown fields. */
    readonly keys?: readonly string[];
  }[];
}

/**
 * Each problem of a document with its path: `tokens[0].grants[1].actions: ...`. Values are not quoted, because they may
 * be secret.
 */
export function problemsOf(error: SchemaError): string[] {
  return error.issues.map((issue) => {
    const where = pathOf(issue.path);
    if (issue.keys === undefined) return `${where}: ${issue.message}`;
    return issue.keys.map((key) => `${pathOf([...issue.path, key])}: unknown field`).join('; ');
  });
}

function pathOf(path: readonly PropertyKey[]): string {
  const text = path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${String(step)}`)).join('');
  return text.replace(/^\./, '') || 'the document';
}
