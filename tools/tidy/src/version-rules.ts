import type { SourceFile, Violation } from './source.ts';

/** Files that cannot read package.json, and where the version stands in them. */
const COPIES: readonly (readonly [RegExp, RegExp])[] = [
  [/^docker\/kubernetes\/chart\/Chart\.yaml$/, /(?<=^(?:version|appVersion): ).+/gm],
  [/^docker\/Dockerfile$/, /(?<=^ARG VERSION=).+/gm],
  [/^docs\/protocol\/\w+\.openapi\.json$/, /(?<=^ {4}"version": ")[^"]+/gm],
  [
    /^(docs|docker)\/.*\.md$/,
    /(?<=tidemark-[\w$-]+:|tidemark-(?:client-)?(?=\S+\.tgz))\d+\.\d+\.\d+(?:-\w+(?:\.\d+)?)?/g,
  ],
];

/** The files that name another version than the root package.json, with their right text. */
export function withVersion(files: readonly SourceFile[]): SourceFile[] {
  const { version } = JSON.parse(files.find(({ path }) => path === 'package.json')?.text ?? '') as { version: string };
  return files.flatMap(({ path, text }) => {
    const place = COPIES.find(([name]) => name.test(path))?.[1];
    const right = place === undefined ? text : text.replace(place, version);
    return right === text ? [] : [{ path, text: right }];
  });
}

/** The root package.json is the one source of the version. */
export function versionRules(files: readonly SourceFile[]): Violation[] {
  const manifests = files.filter(({ path }) => /^(apps|libs|tools)\/[^/]+\/package\.json$/.test(path));
  const versioned = manifests.filter(({ text }) => 'version' in (JSON.parse(text) as object));
  return [
    ...withVersion(files).map(({ path }) => `${path}: names another version than package.json; run npm run version`),
    ...versioned.map(({ path }) => `${path}: only the root package.json may have a version`),
  ];
}
