import { spawnSync } from 'node:child_process';
import path from 'node:path';

test('OPS-2: the reference of settings, metrics, commands, routes and errors is not stale; npm run docs renews it', () => {
  const script = path.resolve(import.meta.dirname, '../../../launcher/docs.mjs');
  const { status, stderr } = spawnSync(process.execPath, [script, '--check'], { encoding: 'utf8' });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
}, 120_000);
