// The test follows docs/test-your-application.md. It installs the packed file in a copy of the example project, and
// runs that project's tests with Compose and with `tidemark start`. The part `installs` of the release list puts the
// same service through an outage and a SIGTERM. Both times the total must equal the requests that were served.
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { CONTAINER_GUIDES, run } from '@tidemark/tools-services';
import { runSteps } from './guide.ts';
import type { Bench } from './hands.ts';

/** Prints the Compose projects of the folders in `$0`. The example chooses their names at random. */
const LIST_PROJECTS = `for folder in "$0"/*; do
  docker ps --all --filter "label=com.docker.compose.project.working_dir=$folder" \\
    --format '{{.Label "com.docker.compose.project"}}'
done | sort -u`;

const REMOVE_PROJECTS = `${LIST_PROJECTS} | xargs -I NAME docker compose --project-name NAME down --volumes`;

/** Follows "Test your application", which installs the packed file in a temporary folder and tests it both ways. */
export async function followExampleGuide(bench: Bench, signal: AbortSignal): Promise<void> {
  const { env } = bench.engine;
  const folder = await mkdtemp(path.join(tmpdir(), 'tidemark-example-'));
  bench.guardian.hold({
    env,
    undo: [
      ['sh', '-c', REMOVE_PROJECTS, folder],
      ['rm', '-rf', folder],
    ],
  });
  await bench.servers;
  await runSteps(CONTAINER_GUIDES.example, { TMPDIR: folder }, bench, signal);
  const left = await run('sh', ['-c', LIST_PROJECTS, folder], { env, signal });
  if (left !== '') throw new Error(`the tests of the example did not remove the containers of ${left}`);
}
