import { type OptionTable, storeTimeout } from '../core/options.ts';

export const delayOptions = {
  defaultMs: {
    default: 0,
    min: 0,
    max: 31_536_000_000,
    env: 'DELAY_DEFAULT_MS',
    about: 'How long after its publish time a message without a due time of its own is due; 0: at once.',
  },
  holdMs: {
    default: 250,
    min: 0,
    // A push that waits holds a place in the function.
    max: 5_000,
    env: 'DELAY_HOLD_MS',
    about: 'A message that is due so soon after it was published waits in the function, unacked: a task would take longer.',
  },
  leaseMs: {
    default: 60_000,
    min: 20_000,
    max: 600_000,
    env: 'DELAY_LEASE_MS',
    about: 'How long one release may hold a delayed message before another dispatch of its task may take it.',
  },
  maxAttempts: {
    default: 0,
    min: 0,
    max: 1_000,
    env: 'DELAY_MAX_ATTEMPTS',
    about:
      'After so many dispatches the message is dead-lettered, or has another task where it has an id; 0: never. The queue itself needs no limit: it would drop the task, also after attempts that reached no release.',
  },
  storeTimeoutMs: storeTimeout('DELAY_STORE_TIMEOUT_MS'),
} satisfies OptionTable;
