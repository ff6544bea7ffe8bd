import { setFlagsFromString } from 'node:v8';

/**
 * After a burst, in which calls outlive a minor collection, V8 makes later calls in the old generation from the start. There each keeps all that it
 * refers to until a major collection, so minor ones copy every message, stop the process three times as long, and V8 finds its guess confirmed.
 * This turns the guess off. It is for processes that run no code of users: a library must not touch the flags of its host's process.
 */
export const allocateYoung = (): void => setFlagsFromString('--no-allocation-site-pretenuring');
