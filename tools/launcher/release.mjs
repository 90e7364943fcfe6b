// npm run release: the checks of the release list, and the packages.
import { runScript } from './run-script.mjs';
import { runSteps } from './steps.mjs';

await runScript((args) => runSteps('release', args));
