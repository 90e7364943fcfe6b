// Builds what the package ships. npm runs this before it packs the repository (`prepack`), and after `npm install` in
// it (`postprepare`), which is also how it makes a package of a git URL. The usual script for both is `prepare`, but
// npm warns of that at every installation of the packed file.
import { runScript } from './run-script.mjs';

// npm sets this variable only in its clone of a git URL. In a checkout nothing is to be done: `npm start` builds what
// it needs.
const isCloneOfNpm = process.env._PACOTE_NO_PREPARE_ !== undefined;
if (process.env.npm_lifecycle_event !== 'postprepare' || isCloneOfNpm)
  await runScript(async () => {
    await (await import('./build-package.mjs')).buildPackage();
    return 0;
  });
