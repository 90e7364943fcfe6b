import { existsSync, readFileSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { run } from '@tidemark/tools-services';
import { root } from '../testing/root.ts';
import { type SenderSite, TOKEN } from './sender-site.ts';

interface Block {
  readonly language: string;
  readonly code: string;
}

const read = (name: string): string => readFileSync(path.join(root, 'docs', name), 'utf8');

/** The blocks of code in a section, and the programs that it links to. */
const blocksOf = (section: string): Block[] => [
  ...[...section.matchAll(/^```(\w+)\n(.*?)^```/gms)].map(([, language = '', code = '']) => ({ language, code })),
  ...[...section.matchAll(/\]\((examples\/senders\/[\w-]+\.(?:mjs|conf))\)/g)].map(([, name = '']) => ({
    language: name.endsWith('.conf') ? 'conf' : 'js',
    code: read(name),
  })),
];

/** The recipes in docs/senders.md, by their heading up to its colon. The first steps have a test of their own. */
export const RECIPES: ReadonlyMap<string, readonly Block[]> = new Map(
  read('senders.md')
    .split(/^## /m)
    .slice(1)
    .map((section): [string, Block[]] => [section.split(/[:\n]/, 1)[0] ?? '', blocksOf(section)])
    .filter(([, blocks]) => blocks.length > 0),
);

export const codeOf = (recipe: string, language: string): string[] =>
  (RECIPES.get(recipe) ?? []).filter((block) => block.language === language).map(({ code }) => code);

export const environmentOf = (site: SenderSite): NodeJS.ProcessEnv => ({
  ...site.env,
  INGEST: site.proxy.url,
  TOKEN,
});

/** Runs commands in the folder of the site, as their reader would, and returns their output. */
export function shell(site: SenderSite, commands: string): Promise<string> {
  const tidemark = `tidemark() { "${process.execPath}" "${root}/tools/launcher/tidemark.mjs" "$@"; }`;
  return run('bash', ['-ec', `${tidemark}\n${commands}`], { cwd: site.folder, env: environmentOf(site) });
}

/** Runs the program of a recipe in the folder of the site, where it finds the libraries of the senders. */
export function runProgram(site: SenderSite, recipe: string): Promise<string> {
  const { folder } = site;
  const libraries = path.join(folder, 'node_modules');
  if (!existsSync(libraries)) symlinkSync(path.join(root, 'node_modules'), libraries);
  const args = ['--input-type=module', '--eval', codeOf(recipe, 'js')[0]!];
  return run(process.execPath, args, { cwd: folder, env: environmentOf(site) });
}
