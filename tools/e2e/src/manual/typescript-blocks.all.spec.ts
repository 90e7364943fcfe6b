import { spawnSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import path from 'node:path';
import { Fixture } from '../testing/fixture.ts';
import { root } from '../testing/root.ts';
import { blocksOf, type CodeBlock, guides } from './code-blocks.ts';

/** The names that the text around a block introduces. If a block cannot find a name, add it here. */
const NAMES_OF_THE_TEXT = `
type Order = import('./orders.mts').Order;
type OrderEvent = import('./orders.mts').OrderEvent;
type Projection<State, Data> = import('tidemark/projection').Projection<State, Data>;
type Change<State> = import('tidemark/projection').Change<State>;
type Client = typeof import('tidemark/client');
declare const ingest: ReturnType<Client['connectIngest']>, fold: ReturnType<Client['connectFold']>;
declare const clearLists: Client['clearLists'], escapeClaim: Client['escapeClaim'];
declare const Meter: Client['Meter'], app: { get<T>(type: { prototype: T }): T };
declare const assert: typeof import('node:assert'), randomUUID: typeof import('node:crypto').randomUUID;
declare const userId: string, customer: string, LOW_CENTS: number;
declare const connectFold: Client['connectFold'];
declare function readUsage(customer: string): Promise<unknown>;
`;

/** A block that ends with a comma has members of a projection. Each line keeps its number in the page. */
function sourceOf({ line, code }: CodeBlock): string {
  const hasMembers = code.trimEnd().endsWith(',');
  const opening = hasMembers ? 'const members: Partial<Projection<{ cents: number }, unknown>> = {' : '';
  return `${opening}${'\n'.repeat(line)}${code}${hasMembers ? '};' : ''}`;
}

const folder = new Fixture();
afterAll(() => folder.remove());

test("the guides' TypeScript blocks compile", () => {
  const blocks = guides().flatMap((page) => blocksOf(page, 'ts'));
  expect(blocks.length).toBeGreaterThan(5);
  for (const block of blocks)
    folder.write(`${block.page.replaceAll(path.sep, '-')}-${block.line}.mts`, sourceOf(block));
  folder.write('names.d.ts', NAMES_OF_THE_TEXT);
  for (const example of ['orders.mts', 'credits.mts'])
    cpSync(path.join(root, 'docs/examples', example), folder.path(example));
  const config = folder.write('tsconfig.json', {
    extends: path.join(root, 'tsconfig.base.json'),
    compilerOptions: {
      // A block shows names that the reader goes on to use.
      noUnusedLocals: false,
      lib: ['esnext', 'dom'],
      typeRoots: [path.join(root, 'node_modules/@types')],
      paths: {
        'tidemark/client': [path.join(root, 'libs/client/plain/index.ts')],
        'tidemark/client/exact': [path.join(root, 'libs/client/index.ts')],
        'tidemark/projection': [path.join(root, 'libs/fold/projection.ts')],
      },
    },
  });
  const tsc = path.join(root, 'node_modules/typescript-native/bin/tsc');
  const { stdout, status } = spawnSync(process.execPath, [tsc, '-p', config], { cwd: folder.folder, encoding: 'utf8' });
  expect({ stdout, status }).toEqual({ stdout: '', status: 0 });
}, 120_000);
