// npm run test:release: what takes too long for the gate, or depends on more than the change.
import { fileURLToPath } from 'node:url';
import { underNode24 } from './node24.mjs';
import { runSteps } from './steps.mjs';

await underNode24(fileURLToPath(import.meta.url), (args) => runSteps('test:release', args));
