// The injection tokens of the controllers. `app.module.ts` provides their values.
export const ANNOUNCE_ERASURE = Symbol('announceErasure');
export const CONSUMERS = Symbol('Consumers');
export const DEAD_LETTERS = Symbol('DeadLetters');
export const INTAKE = Symbol('EventIntake');
export const LAYOUTS = Symbol('Layouts');
export const LIFETIME = Symbol('LifetimeParts');
export const LOG = Symbol('Logger');
export const OP_STORE = Symbol('OpStore');
export const PRESENCE = Symbol('PresenceService');
export const PULL = Symbol('PullService');
export const PUSH = Symbol('PushService');
export const QUEUES = Symbol('Queues');
export const REGISTRY = Symbol('PrefixRegistry');
export const RETENTION = Symbol('Retention');
export const STOPPING = Symbol('stopping');
export const TABLE_INTAKE = Symbol('TableIntakeParts');
export const WEBHOOKS = Symbol('Webhooks');
