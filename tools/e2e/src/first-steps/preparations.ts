// What some guides expect their reader to have already.
import { copyFileSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { run, startS3 } from '@tidemark/tools-services';
import { S3_BUCKET, S3_CREDENTIALS } from '@tidemark/tools-services/testing';
import { duckDbEnv } from '../export/export-site.ts';
import { onDemand } from '../testing/application.ts';
import { root } from '../testing/root.ts';
import type { Preparation, Prepared } from './run-steps.ts';

export const PREPARATIONS: Readonly<Record<string, Preparation>> = {
  'docs/export.md': async (folder) => ({ env: await duckDbEnv(folder) }),
  'docs/handlers.md': expressAndStripe,
  'docs/operating/buckets.md': bucket,
  'docs/operating/migrating.md': logOfAnotherRelay,
  'docs/projections.md': installedProjection,
  'docs/tutorial.md': checkoutAndVite,
};

/** The tables of the first relays of the protocol, which have no column `extra` and no presence. */
const OTHER_LOG = `
  CREATE TABLE stream_ops (
    stream_id TEXT NOT NULL, seq INTEGER NOT NULL, envelope_version INTEGER NOT NULL, op_id TEXT NOT NULL,
    lamport INTEGER NOT NULL, site INTEGER NOT NULL, domain TEXT NOT NULL DEFAULT 'task', target_kind TEXT NOT NULL,
    target_id TEXT NOT NULL, field TEXT NOT NULL, op_type TEXT NOT NULL, value TEXT, author TEXT NOT NULL,
    wall_clock TEXT NOT NULL, PRIMARY KEY (stream_id, seq), UNIQUE (stream_id, op_id));
  CREATE TABLE prefix_claims (
    stream_id TEXT NOT NULL, prefix TEXT NOT NULL, replica_uuid TEXT NOT NULL,
    PRIMARY KEY (stream_id, prefix), UNIQUE (stream_id, replica_uuid));
  INSERT INTO stream_ops VALUES
    ('notes', 1, 1, 'a', 1, 42, 'task', 'item', 'flour', 'title', 'set', '"Order 1 kg"', 'mira', ''),
    ('notes', 2, 1, 'b', 2, 42, 'task', 'item', 'flour', 'title', 'set', '"Order 2 kg"', 'mira', '');`;

async function expressAndStripe(folder: string): Promise<Prepared> {
  symlinkSync(await onDemand('express', 'stripe'), path.join(folder, 'node_modules'));
  return {};
}

async function bucket(): Promise<Prepared> {
  const s3 = await startS3();
  if (s3.kind === 'absent') return { absent: s3.reason };
  return {
    words: {
      8333: new URL(s3.endpoint).port,
      'my-bucket': S3_BUCKET,
      'my-key': S3_CREDENTIALS.accessKeyId,
      'my-secret': S3_CREDENTIALS.secretAccessKey,
    },
    // The AWS SDK stays on this machine even if the page names no endpoint.
    env: { AWS_ENDPOINT_URL: s3.endpoint },
    stop: async () => void (s3.kind === 'started' && (await s3.server.stop())),
  };
}

async function logOfAnotherRelay(folder: string): Promise<Prepared> {
  const log = new DatabaseSync(path.join(folder, 'ops.sqlite'));
  log.exec(OTHER_LOG);
  log.close();
  return {};
}

/** Installs the part of the package that `tidemark/projection` needs. */
async function installedProjection(folder: string): Promise<Prepared> {
  const installed = path.join(folder, 'node_modules/tidemark');
  mkdirSync(installed, { recursive: true });
  copyFileSync(path.join(root, 'package.json'), path.join(installed, 'package.json'));
  const script = `import('./tools/launcher/build-projection.mjs').then((build) => build.buildProjection(process.argv[1]))`;
  await run(process.execPath, ['--eval', script, path.join(installed, 'dist/package/projection')], { cwd: root });
  return {};
}

async function checkoutAndVite(folder: string): Promise<Prepared> {
  symlinkSync(path.join(root, 'dist'), path.join(folder, 'dist'));
  return {
    shell: readFileSync(path.join(import.meta.dirname, 'tutorial.sh'), 'utf8'),
    env: { STEPS_CHECKOUT: root, STEPS_VITE: path.join(await onDemand('vite'), 'vite') },
  };
}
