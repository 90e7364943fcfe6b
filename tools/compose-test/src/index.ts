export { readArguments, usage } from './arguments.ts';
export { refuse, runComposeTest, withEngine } from './compose-test.ts';
export type { Engine } from './engine.ts';
export { followGuide } from './guide.ts';
export type { Bench, Hands } from './hands.ts';
export { type App, apps, buildImage, buildReleasedImages, root, writeParts } from './images.ts';
