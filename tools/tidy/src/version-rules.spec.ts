import { versionRules, withVersion } from './version-rules.ts';

test('a new version reaches every copy, and a package with a version of its own is found', () => {
  const texts = (version: string) => ({
    'docker/Dockerfile': `ARG APP\nARG VERSION=${version}\n`,
    'docker/kubernetes/chart/Chart.yaml': `apiVersion: v2\nversion: ${version}\nappVersion: ${version}\n`,
    'docs/protocol/relay.openapi.json': `{\n  "info": {\n    "version": "${version}"\n  }\n}`,
    'docs/a.md': `Tag tidemark-$app:${version}, or install tidemark-client-${version}.tgz. 0.1.0 cannot.`,
  });
  const tree = (given: object) => Object.entries(given).map(([path, text]) => ({ path, text }));
  const files = tree({
    ...texts('0.2.0-dev'),
    'package.json': '{"version":"1.0.0"}',
    'libs/wire/package.json': '{"version":"1.0.0"}',
  });
  expect(withVersion(files)).toEqual(tree(texts('1.0.0')));
  expect(versionRules(files)).toHaveLength(5);
});
