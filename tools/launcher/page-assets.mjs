import { readFileSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { rolldown } from 'rolldown';
import { root } from './paths.mjs';

const asset = /new URL\('\.\.\/(page\/[\w.-]+)', import\.meta\.url\)/g;

/**
 * A file of an app's web page, `new URL('../page/x', import.meta.url)`, goes to `page/` of its build. A script is
 * bundled with its libraries. The module's `meta.pageInputs` lists the files that went in.
 */
export const pageAssets = {
  name: 'page-assets',
  async transform(text, id) {
    let code = text;
    const pageInputs = [];
    for (const [found, name] of text.matchAll(asset)) {
      const file = path.join(path.dirname(id), '..', name);
      const { source, inputs } = name.endsWith('.tsx') ? await script(file) : plain(file);
      for (const input of inputs) this.addWatchFile(input);
      pageInputs.push(...inputs);
      const emitted = this.emitFile({ type: 'asset', fileName: name.replace(/\.tsx$/, '.js'), source });
      code = code.replace(found, () => `new URL(import.meta.ROLLUP_FILE_URL_${emitted})`);
    }
    // No line moves, so the old source map is right.
    return code === text ? null : { code, map: null, meta: { pageInputs } };
  },
};

const read = (...parts) => readFileSync(path.join(...parts), 'utf8');

/** A style sheet gets the sheets that it imports, from beside it or from packages. */
function plain(file) {
  const inputs = [file];
  const source = read(file).replace(/^@import '(.+)';$/gm, (_, name) => {
    inputs.push(path.join(name.startsWith('./') ? path.dirname(file) : path.join(root, 'node_modules'), name));
    return read(inputs.at(-1));
  });
  return { source, inputs };
}

async function script(file) {
  const tsconfig = path.join(path.dirname(file), 'tsconfig.json');
  const build = await rolldown({ input: file, platform: 'browser', tsconfig, checks: { bundlerTimings: false } });
  const { output } = await build.generate({ format: 'esm', minify: true });
  await build.close();
  const inputs = output[0].moduleIds.filter((id) => path.isAbsolute(id));
  const packages = new Set(inputs.flatMap((id) => /^.*node_modules[\\/][^\\/]+/.exec(id.slice(root.length)) ?? []));
  return { source: [output[0].code, ...[...packages].map(licence)].join('\n'), inputs };
}

function licence(folder) {
  const name = readdirSync(path.join(root, folder)).find((one) => /^licen[sc]e/i.test(one));
  return `/*! ${path.basename(folder)}\n${read(root, folder, name)}*/`;
}
