// What `npm run test:kubernetes` runs inside the cluster, bundled into one file.
import { serveClient } from '../kubernetes-test/src/client.ts';
import { playDemo } from '../../apps/cli/src/start/demo.ts';

await serveClient(playDemo);
process.exit();
