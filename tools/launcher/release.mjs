// npm run release: all checks, the figures and the packages, in steps that a later run continues.
import { fileURLToPath } from 'node:url';
import { underNode24 } from './node24.mjs';
import { runSteps } from './steps.mjs';

await underNode24(fileURLToPath(import.meta.url), (args) => runSteps('release', args));
