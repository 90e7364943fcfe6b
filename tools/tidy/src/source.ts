import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import ts from 'typescript';

/** A text file of the repository; its path is relative to the root, with `/`. */
export interface SourceFile {
  readonly path: string;
  readonly text: string;
}

/** A broken rule, as a line that an editor can jump to. */
export type Violation = string;

const root = path.resolve(import.meta.dirname, '../../..');
const TEXT = /\.(tsx?|[mc]?js|json|md|ya?ml|conf|sh|tpl|txt|py|tf)$|^\.ci\/|(^|\/)(Dockerfile|LICENSE|\.[\w-]+)$/;

/** All text files that git does not ignore. */
export function repository(): SourceFile[] {
  const listed = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '-z'], {
    cwd: root,
    encoding: 'utf8',
  });
  const paths = [...new Set(listed.split('\0'))].filter((name) => TEXT.test(name) && existsSync(path.join(root, name)));
  return paths.sort().map((name) => ({ path: name, text: readFileSync(path.join(root, name), 'utf8') }));
}

export const at = (file: SourceFile, position: number, what: string): Violation =>
  `${file.path}:${file.text.slice(0, position).split('\n').length}: ${what}`;

export const isCode = ({ path: name }: SourceFile) => /\.tsx?$/.test(name);

/** No rule reads the syntax of JSDoc. */
const PARSING = { languageVersion: ts.ScriptTarget.Latest, jsDocParsingMode: ts.JSDocParsingMode.ParseNone };

/** The syntax tree of a file, so that comments and strings are not mistaken for code. */
export const parse = remembered((file: SourceFile) => ts.createSourceFile(file.path, file.text, PARSING, true));

/** The node and all below it, parents first. */
export function nodesOf(top: ts.Node): ts.Node[] {
  const nodes: ts.Node[] = [];
  const visit = (node: ts.Node): void => {
    nodes.push(node);
    ts.forEachChild(node, visit);
  };
  visit(top);
  return nodes;
}

export interface Import {
  /** The module name. */
  readonly from: string;
  readonly position: number;
  readonly lazy: boolean;
  /** Removed when the code runs. */
  readonly typeOnly: boolean;
}

export const importsOf = remembered((file: SourceFile): readonly Import[] => {
  const found: Import[] = [];
  for (const node of nodesOf(parse(file))) {
    if ((ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier !== undefined) {
      const from = (node.moduleSpecifier as ts.StringLiteral).text;
      found.push({ from, position: node.getStart(), lazy: false, typeOnly: isTypeOnly(node) });
    } else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      const [argument] = node.arguments;
      const from = argument !== undefined && ts.isStringLiteral(argument) ? argument.text : '';
      found.push({ from, position: node.getStart(), lazy: true, typeOnly: false });
    }
  }
  return found;
});

function isTypeOnly(node: ts.ImportDeclaration | ts.ExportDeclaration): boolean {
  if (ts.isExportDeclaration(node)) return node.isTypeOnly;
  return node.importClause?.phaseModifier === ts.SyntaxKind.TypeKeyword;
}

/** In these packages each folder is an adapter or a driver, except testing/. */
const ADAPTER = /^libs\/(?:op-store|dedupe|broker|feed|views|archive|driver)\/(?!testing\/)[^/]+(?=\/)/;

/**
 * The package of a file, or the adapter in it: libs/op-store, libs/op-store/postgres, apps/relay; null outside of
 * packages.
 */
export function packageOf(file: SourceFile): string | null {
  return (ADAPTER.exec(file.path) ?? /^(apps|libs|tools)\/[^/]+(?=\/)/.exec(file.path))?.[0] ?? null;
}

/** Files that Jest runs. */
export const isTest = ({ path: name }: SourceFile) => name.endsWith('.spec.ts');

/** Only tests import or start what lies in the testing/ of a package. */
export const isTestSupport = (name: string) => /\/testing(\/|\.ts$)/.test(name);

const ENTRY = /^(libs\/.+|(apps|tools)\/[^/]+\/src)\/(index|main)\.ts$/;

/**
 * Paths of the files that run in production: those that an index.ts or main.ts imports, directly or not, and those that
 * nothing imports, because they may be started by their path. Tests, testing/ and files that only these import are not
 * included.
 */
export const productionPaths = remembered((files: readonly SourceFile[]): ReadonlySet<string> => {
  const code = files.filter((file) => isCode(file) && packageOf(file) !== null);
  const entries = code.filter(({ path: name }) => ENTRY.test(name) && !isTestSupport(name));
  const shipped = reach(code, entries);
  const tested = reach(
    code,
    code.filter((file) => isTest(file) || isTestSupport(file.path)),
  );
  return new Set(code.map(({ path: name }) => name).filter((name) => shipped.has(name) || !tested.has(name)));
});

function reach(code: readonly SourceFile[], entries: readonly SourceFile[]): ReadonlySet<string> {
  const byPath = new Map(code.map((file) => [file.path, file]));
  const reached = new Set<string>();
  const visit = (name: string): void => {
    const file = byPath.get(name);
    if (file === undefined || reached.has(name)) return;
    reached.add(name);
    for (const { from } of importsOf(file))
      if (from.startsWith('.')) visit(path.posix.join(path.posix.dirname(name), from));
  };
  for (const { path: name } of entries) visit(name);
  return reached;
}

/** Several rules need the same result for the same files. */
function remembered<Asked extends object, Answer>(answer: (asked: Asked) => Answer): (asked: Asked) => Answer {
  const known = new WeakMap<Asked, Answer>();
  return (asked) => {
    const found = known.get(asked) ?? answer(asked);
    known.set(asked, found);
    return found;
  };
}
