import { type OptionTable, storeTimeout } from '../core/options.ts';

export const outboxOptions = {
  handoffMs: {
    default: 30_000,
    min: 1_000,
    max: 600_000,
    env: 'OUTBOX_HANDOFF_MS',
    about:
      'How long a publisher has to publish a message after assigning its sequence number, before the relay takes over.',
  },
  relayLeaseMs: {
    default: 30_000,
    min: 1_000,
    max: 600_000,
    env: 'OUTBOX_RELAY_LEASE_MS',
    about:
      'How long one relay may hold a stream before another may take over. The lease is renewed after a third of this time.',
  },
  relayPollMs: {
    default: 10_000,
    min: 100,
    max: 600_000,
    env: 'OUTBOX_RELAY_POLL_MS',
    about:
      'How long a running relay waits between polls if nothing wakes it sooner. Unless this is set, an idle `connect` or `relay` backs off to 15 minutes.',
  },
  stubTtlSeconds: {
    default: 691_200,
    min: 691_200,
    max: 8_640_000,
    env: 'OUTBOX_STUB_TTL_SECONDS',
    about:
      'How long a published outbox entry is kept. During this time, publishing the same key returns the same sequence number.',
  },
  storeTimeoutMs: storeTimeout('OUTBOX_STORE_TIMEOUT_MS'),
} satisfies OptionTable;

/**
 * How much earlier than its entry says a message may have been published, or a compact one later.
 * It covers a write that lands after its timeout.
 */
export const markLagMs = 4 * outboxOptions.handoffMs.default;
