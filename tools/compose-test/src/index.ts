export { readArguments, usage } from './arguments.ts';
export { type Bench, refuse, runComposeTest, withEngine } from './compose-test.ts';
export type { Engine } from './engine.ts';
export type { Hands } from './hands.ts';
export { type Build, apps, buildImage, root, writeParts } from './images.ts';
