import path from 'node:path';
import { type SourceFile, type Violation, at, importsOf, isCode, isTest, isTestSupport } from './source.ts';

/** The parts of libs/fold from the top down, as docs/internals/architecture.md shows them. */
const FOLD_LAYERS = [
  ['index.ts'],
  ['operator'],
  ['worker', 'query', 'changes'],
  ['project', 'read', 'move'],
  ['epochs'],
  ['report.ts'],
  ['totals'],
  ['reducers', 'watermark'],
];

const partOf = (file: string): string => file.split('/')[2] ?? '';
const layerOf = (part: string): number => FOLD_LAYERS.findIndex((parts) => parts.includes(part));

/** A part of libs/fold imports only from lower layers. Types count too. */
export function foldLayerRules(files: readonly SourceFile[]): Violation[] {
  return files.flatMap((file) => {
    if (!file.path.startsWith('libs/fold/') || !isCode(file) || isTest(file) || isTestSupport(file.path)) return [];
    const own = partOf(file.path);
    if (layerOf(own) < 0) return [`${file.path}: add ${own} to FOLD_LAYERS and to the architecture page`];
    return importsOf(file).flatMap(({ from, position }) => {
      const other = partOf(path.posix.join(path.posix.dirname(file.path), from));
      const isAllowed = !from.startsWith('.') || other === own || layerOf(other) > layerOf(own);
      return isAllowed ? [] : at(file, position, `${own} may import only from lower layers, and not from ${other}`);
    });
  });
}
