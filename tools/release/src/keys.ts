/**
 * A step's result holds as long as its key stays the same. The key covers the command and every committed file, except
 * those that the step is known not to use. So a new kind of file counts until someone decides otherwise.
 */
import { hash } from 'node:crypto';
import path from 'node:path';
import type { Checkout } from './checkout.ts';
import type { Inputs, Step } from './steps.ts';

const FIGURES_FILE = 'docs/operating/figures.json';
const FIGURES_BLOCK = /<!-- generated: figures\b[^]*?<!-- end -->/g;
const PAGE_OR_IMAGE = /\.md$|^docs\/.*\.png$/;
const ADAPTER = /^libs\/[\w-]+\/(sqlite|embedded|postgres|dynamodb|jetstream|s3)[/-]/;

export class Keys {
  readonly #checkout: Pick<Checkout, 'read' | 'version'>;
  readonly #tree: ReadonlyMap<string, string>;

  constructor(checkout: Pick<Checkout, 'read' | 'version' | 'tree'>) {
    this.#checkout = checkout;
    this.#tree = checkout.tree();
  }

  of({ command, inputs }: Step): string {
    return hash('sha256', JSON.stringify([command, this.#contentOf(inputs)])).slice(0, 32);
  }

  #contentOf(inputs: Step['inputs']): unknown {
    if (inputs === 'minor version') return this.#checkout.version.split('.').slice(0, 2);
    if (inputs === 'all files') return [...this.#tree];
    return this.#filesOf(inputs).map((file) => [
      file,
      file.endsWith('.md') ? this.#checkout.read(file).replace(FIGURES_BLOCK, '') : this.#tree.get(file),
    ]);
  }

  #filesOf({ specs = [], tools = [], pages = [] }: Inputs): string[] {
    const usedTools = this.#withDependencies(['launcher', 'services', ...tools, ...specs.flatMap(toolOf)]);
    const testCode = this.#sourceWithImports(specs.filter((file) => file.startsWith('tools/')));
    const stores = specs.map((file) => (file.startsWith('tools/sim/') ? 'dynamodb' : storeOf(file)));
    const testsOnlyAdapters = specs.length > 0 && !stores.includes(null);
    return [...this.#tree.keys()].filter((file) => {
      if (file === FIGURES_FILE || file.startsWith('.github/')) return false;
      if (PAGE_OR_IMAGE.test(file)) return pages === 'all' || pages.includes(file) || names(testCode, file);
      if (/^(apps|libs|tools)\/.*\.spec\.ts$/.test(file)) return specs.includes(file);
      if (file.startsWith('tools/')) return toolOf(file).every((tool) => usedTools.has(tool));
      if (!testsOnlyAdapters) return true;
      return !/^(apps|docs|docker\/kubernetes)\//.test(file) && [null, ...stores].includes(storeOf(file));
    });
  }

  #withDependencies(names: readonly string[]): Set<string> {
    const tools = new Set(names);
    for (const tool of tools) {
      const manifest = `tools/${tool}/package.json`;
      if (!this.#tree.has(manifest)) continue;
      for (const [name] of this.#checkout.read(manifest).matchAll(/(?<="@tidemark\/tools-)[\w-]+/g)) tools.add(name);
    }
    return tools;
  }

  /** The text of these files, and of all that they import by a relative path. */
  #sourceWithImports(entries: readonly string[]): string {
    const files = new Set(entries);
    const texts: string[] = [];
    for (const file of files) {
      if (!this.#tree.has(file)) continue;
      const text = this.#checkout.read(file);
      texts.push(text);
      for (const [imported] of text.matchAll(/(?<=')\.\.?\/[\w./-]+\.ts(?=')/g))
        files.add(path.posix.join(path.posix.dirname(file), imported));
    }
    return texts.join('\n');
  }
}

/** Whether a benchmark may change this file when it publishes its figures. */
export function holdsFigures(file: string): boolean {
  return file === FIGURES_FILE || file.endsWith('.md');
}

function storeOf(file: string): string | null {
  return ADAPTER.exec(file)?.[1]?.replace('embedded', 'sqlite') ?? null;
}

const toolOf = (file: string): string[] => file.match(/(?<=^tools\/)[^/]+(?=\/)/) ?? [];
const names = (code: string, page: string): boolean => new RegExp(`${path.basename(page)}['"\`]`).test(code);
