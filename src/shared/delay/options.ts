import { type OptionTable, storeTimeout } from '../core/options.ts';

export const delayOptions = {
  defaultMs: {
    default: 0,
    min: 0,
    max: 31_536_000_000,
    env: 'DELAY_DEFAULT_MS',
    about:
      'The delay for messages that specify no due time, counted from the publish time. 0 forwards them immediately.',
  },
  holdMs: {
    default: 250,
    min: 0,
    // A waiting push occupies one of the function's concurrency slots.
    max: 5_000,
    env: 'DELAY_HOLD_MS',
    about:
      'A message that is due within this time of being published waits unacked in the function, because a task would take longer.',
  },
  leaseMs: {
    default: 60_000,
    min: 20_000,
    max: 600_000,
    env: 'DELAY_LEASE_MS',
    about:
      'How long one release attempt may hold a delayed message before another dispatch of its task may take over.',
  },
  maxAttempts: {
    default: 0,
    min: 0,
    max: 1_000,
    env: 'DELAY_MAX_ATTEMPTS',
    about:
      'After this many dispatches the message is dead-lettered, or gets a new task if it has a delay id. 0 means no limit. Set no limit on the queue itself: it would drop the task, even if no attempt reached the release service.',
  },
  storeTimeoutMs: storeTimeout('DELAY_STORE_TIMEOUT_MS'),
} satisfies OptionTable;
