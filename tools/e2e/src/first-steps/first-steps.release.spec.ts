import { IN_CONTAINERS, IN_THE_GATE, pagesWithSteps } from './pages.ts';
import { PREPARATIONS } from './preparations.ts';
import { firstStepsTests, runSteps } from './run-steps.ts';

const pages = pagesWithSteps().filter((page) => ![...IN_THE_GATE, ...IN_CONTAINERS].includes(page));
firstStepsTests(pages, PREPARATIONS);

test.each<[what: string, commands: string, output: string[], problem: RegExp]>([
  ['a command that fails before one that succeeds', 'tidemark tabel list\ntrue', [], /exit code 2[^]*tabel/],
  ['a failure in a pipe', 'tidemark tabel list | cat', [], /exit code 2/],
  ['an error response', 'curl -s http://127.0.0.1:8787/nothing', [], /exit code 22/],
  ['services that refuse to start', 'RELAY_STOR=sqlite tidemark start', [], /ended at their start[^]*RELAY_STOR/],
  ['a step that leaves the shell early', 'exit 0', [], /exit code 0/],
  ['a command that would reach a registry', 'npm install', [], /cannot use: npm install/],
  ['output that is not printed', 'echo accepted 60', ['accepted 6'], /page\.md:7: .* did not print: accepted 6/],
])(
  'the steps fail with %s',
  (_what, commands, output, problem) =>
    expect(runSteps('page.md', [{ line: 7, commands: `${commands}\n`, output }])).rejects.toThrow(problem),
  180_000,
);

test('no step runs if the page lacks a word that its preparation replaces', () => {
  const steps = [{ line: 1, commands: 'true\n', output: [] }];
  return expect(runSteps('page.md', steps, async () => ({ words: { 8333: '1' } }))).rejects.toThrow('do not use 8333');
});

test('a second start replaces the services, with its own settings', () => {
  const status = "curl -s -o /dev/null -w '%{http_code}' http://127.0.0.1:8787/v1/streams\n";
  const again =
    'tidemark token add --file t.json --name a --tenants 0\nTIDEMARK_AUTH=tokens TIDEMARK_TOKENS_FILE=t.json';
  return runSteps('page.md', [
    { line: 1, commands: `npm start\n${status}`, output: ['200'] },
    { line: 2, commands: `${again} npm start\n${status}`, output: ['401'] },
  ]);
}, 180_000);
