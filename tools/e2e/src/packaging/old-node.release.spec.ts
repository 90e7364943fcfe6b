import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { skipped } from '@tidemark/tools-services/testing';
import { root } from '../testing/root.ts';

const run = promisify(execFile);

/** The machine's own Node, which starts the npm scripts: not the one that the project installs for itself. */
async function machineNode(): Promise<{ program: string; major: number } | undefined> {
  for (const folder of (process.env['PATH'] ?? '').split(path.delimiter)) {
    if (folder.includes('node_modules')) continue;
    const program = path.join(folder, 'node');
    const version = await run(program, ['--version']).catch(() => undefined);
    if (version) return { program, major: Number(/^v(\d+)/.exec(version.stdout)?.[1]) };
  }
  return undefined;
}

test('OPS-3: every npm script starts under a Node that is older than the one it then runs on', async () => {
  const node = await machineNode();
  if (!node || node.major >= 24) {
    skipped('the npm scripts under an older Node', 'there is no Node older than 24 on PATH');
    return;
  }
  const { scripts } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8')) as {
    scripts: Record<string, string>;
  };
  const commands = Object.values({ ...scripts, prepack: '', postprepare: '' }).flatMap(
    (command) => /^node (\S+\.mjs( \w+)?)/.exec(command)?.[1] ?? [],
  );
  expect(commands.length).toBeGreaterThan(10);
  const helps = [...new Set(commands)].map(async (command) => {
    const { stdout } = await run(node.program, [...command.split(' '), '--help'], { cwd: root });
    expect([command, stdout]).toEqual([command, expect.stringMatching(/npm (run|start)/)]);
  });
  await Promise.all(helps);
}, 120_000);
