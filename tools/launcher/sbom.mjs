// `npm sbom` cannot list what the package contains: every dependency is a dev dependency, and only some are bundled.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { root } from './paths.mjs';

/** The folders of the installed packages that these files belong to. */
export function packageFolders(files) {
  const folders = files.flatMap((file) => /^[^\0]*node_modules[/\\](@[^/\\]+[/\\])?[^/\\]+/.exec(file)?.[0] ?? []);
  return [...new Set(folders)].sort();
}

/** A CycloneDX document of the packages in these folders. It has no timestamp, so that builds are reproducible. */
export function sbom(folders) {
  // One version can be installed in several folders.
  const components = new Map(folders.map(componentOf).map((one) => [one.purl, one]));
  const document = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: { ...componentOf(root), type: 'application' } },
    components: [...components.values()],
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}

function componentOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'));
  const purl = `pkg:npm/${name.replace('@', '%40')}@${encodeURIComponent(version)}`;
  const licenses = typeof license === 'string' ? [{ expression: license }] : [];
  return { 'bom-ref': purl, type: 'library', name, version, purl, licenses };
}
