// npm run release: the checks of the release list, and the packages.
import { fileURLToPath } from 'node:url';
import { underNode24 } from './node24.mjs';
import { runSteps } from './steps.mjs';

await underNode24(fileURLToPath(import.meta.url), (args) => runSteps('release', args));
