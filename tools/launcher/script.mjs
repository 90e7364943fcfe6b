// node tools/launcher/script.mjs NAME: the npm scripts that stand for a subcommand of `tidemark`, such as npm start.
import { launch } from './command.mjs';

// Only a checkout generates the files of docker/aws.
if (process.argv[2] === 'tables' && process.argv.some((arg) => arg.startsWith('--templates')))
  void import('./write-templates.mjs');
else void launch(true);
