import path from 'node:path';
import { type SourceFile, type Violation, at, importsOf } from './source.ts';

/** An import of `target`, at `position` of the importing file. */
interface Edge {
  readonly target: SourceFile;
  readonly position: number;
}

/**
 * No file imports itself, directly or through others. Imports of types and lazy imports count, because a reader has to
 * follow them too. Only relative imports are followed: the linter finds cycles between packages.
 *
 * Each import that closes a cycle is reported once, with the files of that cycle.
 */
export function cycleRules(files: readonly SourceFile[]): Violation[] {
  const modules = new Map(files.filter(isModule).map((file) => [file.path, file]));
  const visited = new Set<SourceFile>();
  const found: Violation[] = [];
  const visit = (file: SourceFile, importers: readonly SourceFile[]): void => {
    if (visited.has(file)) return;
    visited.add(file);
    const chain = [...importers, file];
    for (const { target, position } of edgesOf(file, modules)) {
      const start = chain.indexOf(target);
      if (start < 0) visit(target, chain);
      else found.push(at(file, position, describeCycle([file, ...chain.slice(start)])));
    }
  };
  for (const file of modules.values()) visit(file, []);
  return found;
}

function isModule({ path: name }: SourceFile): boolean {
  return /\.(tsx?|mjs)$/.test(name);
}

function edgesOf(file: SourceFile, modules: ReadonlyMap<string, SourceFile>): Edge[] {
  return importsOf(file).flatMap(({ from, position }) => {
    if (!from.startsWith('.')) return [];
    const target = modules.get(path.posix.join(path.posix.dirname(file.path), from));
    return target === undefined ? [] : [{ target, position }];
  });
}

function describeCycle(cycle: readonly SourceFile[]): string {
  const names = cycle.map((file) => file.path).join(' -> ');
  return `import cycle ${names}: move what these files share into one that imports none of them`;
}
