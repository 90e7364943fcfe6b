// npm run test:release: what takes too long for the gate, or depends on more than the change.
import { runScript } from './run-script.mjs';
import { runSteps } from './steps.mjs';

await runScript((args) => runSteps('test:release', args));
