// For a process that serves HTTP without Nest: nothing here loads it.
export { type Answer, faultAnswer, json } from './http/answer.ts';
export { openDoorRule } from './auth/settings.ts';
export { boot, Lifecycle, listening } from './process/lifecycle.ts';
export { createLog, type Logger } from './telemetry/log.ts';
export { listenPlainly } from './http/plain-listener.ts';
export { address, describeSettings, isLoopback, parseSettings, type Settings } from './settings/settings.ts';
export { sharedSettings } from './settings/shared-settings.ts';
