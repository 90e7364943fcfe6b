import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import path from 'node:path';

// Each run has its own containers and volume, so several can share a machine.
const project = `metered-service-${randomUUID().slice(0, 8)}`;
const file = path.join(__dirname, '../compose.yaml');

export default function start(): void {
  globalThis.stopTidemark = stop;
  // Jest skips its teardown after Ctrl-C, and after a failed setup.
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt);
  try {
    compose('up', '--wait');
    process.env.METER_RELAY_URL = `http://${compose('port', 'relay', '8787')}`;
    process.env.METER_INGEST_URL = `http://${compose('port', 'ingest', '8788')}`;
    process.env.METER_FOLD_URL = `http://${compose('port', 'fold-worker', '8789')}`;
  } catch (error) {
    console.error('\nTidemark did not start. To test without Docker: npm run test:local');
    console.error(compose('logs'));
    stop();
    throw error;
  }
  console.log(`\nTidemark runs in the Compose project ${project}`);
}

function stop(): void {
  compose('down', '--volumes', '--timeout', '0');
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
}

function interrupt(): void {
  stop();
  process.exit(1);
}

function compose(...args: string[]): string {
  const command = ['compose', '--project-name', project, '--file', file, ...args];
  return execFileSync('docker', command, { encoding: 'utf8', stdio: 'pipe' }).trim();
}
