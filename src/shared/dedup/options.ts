import { type OptionTable, storeTimeout } from '../core/options.ts';

export const dedupOptions = {
  leaseMs: {
    default: 60_000,
    min: 100,
    max: 3_600_000,
    env: 'DEDUP_LEASE_MS',
    about:
      'The lease on a key, renewed while the handler runs. Once it expires, another delivery can take the key.',
  },
  ttlSeconds: {
    default: 691_200,
    min: 60,
    max: 8_640_000,
    env: 'DEDUP_TTL_SECONDS',
    about:
      "How long a finished key is remembered for deduplication. Keep it above the subscription's retention.",
  },
  maxAttempts: {
    default: 0,
    min: 0,
    max: 1_000,
    env: 'DEDUP_MAX_ATTEMPTS',
    about:
      'The number of failed attempts after which a message is dead-lettered. With 0, a function allows 25 attempts, and a low-level layer any number. The variable also limits streams, unless `FIFO_MAX_ATTEMPTS` does.',
  },
  maxRunMs: {
    // Also the default of `timeoutMs`. With a limit of an hour, a handler that outlives its
    // delivery could run twice concurrently.
    default: 86_400_000,
    min: 1_000,
    max: 604_800_000,
    env: 'DEDUP_MAX_RUN_MS',
    about:
      'The maximum run time of a handler. After it, the signal aborts and an error is logged. Unless the handler ends within one more lease, its attempt fails and another delivery can take the key. The deployed functions default to 3600000.',
  },
  maxResultBytes: {
    default: 65_536,
    min: 0,
    max: 900_000,
    env: 'DEDUP_MAX_RESULT_BYTES',
    about:
      'The maximum size of a stored result. With a larger result, a repeated call of `createIdempotent` throws `RESULT_NOT_KEPT`, and `replay` gets `isKept: false`. A Firestore document holds 1 MiB.',
  },
  storeTimeoutMs: storeTimeout('DEDUP_STORE_TIMEOUT_MS'),
} satisfies OptionTable;

export const versionedOptions = {
  maxEvents: {
    default: 1_000,
    min: 1,
    max: 10_000,
    env: 'VERSIONED_MAX_EVENTS',
    about:
      'How many events a document remembers for deduplication. Each event takes about 45 bytes.',
  },
  conflictTries: {
    default: 20,
    min: 1,
    max: 1_000,
    env: 'VERSIONED_CONFLICT_TRIES',
    about: 'The number of write conflicts on a document after which the message is nacked.',
  },
  storeTimeoutMs: storeTimeout('VERSIONED_STORE_TIMEOUT_MS'),
} satisfies OptionTable;
