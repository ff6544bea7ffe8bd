import { describe, expect, test } from 'vitest';
import { decideFunctionFit } from '../../../src/runtime/consume/decide-function-fit.ts';
import { factsOf } from '../../../src/shared/backends/transports/subscription.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const daySeconds = 86_400;
const pushConfig = { pushEndpoint: 'http://127.0.0.1/' };
const demanding = {
  pushConfig,
  ackDeadlineSeconds: 160,
  messageRetentionDuration: { seconds: 14 * daySeconds },
};
const tooShort = { DEDUP_LEASE_MS: '70000', DEDUP_TTL_SECONDS: String(daySeconds) };

/** Starts the `fifo` function for a subscription with the settings in `metadata`. */
async function started(metadata: object, variables: Record<string, string>, lookUpStatus?: number) {
  const service = virtualService({ metadata });
  const { documents, settled, lookUps, warnings } = service;
  const stored = (collection: string) =>
    [...(documents.collections.get(collection)?.values() ?? [])].map(({ fields }) => fields);
  const leases: unknown[] = [];
  const handled: string[] = [];
  lookUps.failure = lookUpStatus;
  const start = () =>
    settled(
      service.startFifoFunction({ SUBSCRIPTION: 'orders', ...variables }, async ({ messageId }) => {
        leases.push(stored('ptk-dedup').at(-1)?.leaseMs);
        handled.push(messageId);
      }),
    );
  const instance = await start();
  const push = async (messageId: string, attributes = {}, from = 'orders', to = instance) => {
    const message = { messageId, data: btoa('x'), attributes };
    const body = { subscription: `projects/shop/subscriptions/${from}`, message };
    return (await settled(to.push({ headers: {}, body }))).status;
  };
  return {
    lookUps,
    start,
    push,
    stored,
    handled,
    changes: () => warnings.filter((text) => text.includes('this instance uses')),
    /**
     * Pushes a new message, and returns the lease duration and the TTL of its deduplication record.
     */
    async lifetimes(from?: string) {
      expect(await push(`m${handled.length}`, {}, from)).toBe(204);
      const expireAt = stored('ptk-dedup').at(-1)?.expireAt as { toMillis(): number };
      const ttlDays = Math.round((expireAt.toMillis() - service.nowMs()) / 1_000 / daySeconds);
      return { leaseMs: leases.at(-1), ttlDays };
    },
  };
}

describe('a function whose lease and TTL are too short for its subscription', () => {
  const raised = { leaseMs: 160_000, ttlDays: 14 };

  test('raises both, with a warning for each', async () => {
    const { lifetimes, changes } = await started(demanding, tooShort);
    expect(await lifetimes()).toEqual(raised);
    expect(changes()).toEqual([
      expect.stringMatching(/^DEDUP_LEASE_MS is 70000, .*ack deadline.* uses 160000/),
      expect.stringMatching(/^DEDUP_TTL_SECONDS is 86400, .*retention.* uses 1209600/),
    ]);
  });

  test('raises them for the messages of other subscriptions, which share its keys', async () => {
    const { lifetimes } = await started(demanding, tooShort);
    expect(await lifetimes('other')).toEqual(raised);
  });

  test('registers the raised TTL, which limits a seek', async () => {
    const { lifetimes, stored } = await started(demanding, tooShort);
    await lifetimes();
    expect(JSON.stringify(stored('ptk-services'))).toMatch(/dedupTtlMs\W+1209600000\b/);
  });

  test('raises them once it may read the subscription', async () => {
    const permissionDenied = 7;
    const { lifetimes, lookUps } = await started(demanding, tooShort, permissionDenied);
    expect(await lifetimes('other')).toEqual({ leaseMs: 70_000, ttlDays: 1 });
    lookUps.failure = undefined;
    expect([await lifetimes(), await lifetimes('other')]).toEqual([raised, raised]);
  });

  test('changes nothing if it keeps no keys', async () => {
    const { changes } = await started(demanding, { ...tooShort, DEDUP_MODE: 'off' });
    expect(changes()).toEqual([]);
  });
});

test.each([
  [160_000, 14],
  [200_000, 40],
])(
  'a function keeps a lease of %d ms and a TTL of %d days, which fit',
  async (leaseMs, ttlDays) => {
    const { lifetimes, changes } = await started(demanding, {
      DEDUP_LEASE_MS: String(leaseMs),
      DEDUP_TTL_SECONDS: String(ttlDays * daySeconds),
    });
    expect([await lifetimes(), changes()]).toEqual([{ leaseMs, ttlDays }, []]);
  },
);

describe('FIFO_EARLY=nack', () => {
  const numbered = (seq: number) => ({ 'ptk-stream': 's', 'ptk-seq': `${seq}`, 'ptk-epoch': '1' });
  const withAttempts = (maxDeliveryAttempts: number) => ({
    pushConfig,
    deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts },
  });

  test('parks beside a low attempt limit, and an instance that nacks runs what was parked', async () => {
    const subscription = withAttempts(10);
    const { push, start, handled, changes } = await started(subscription, { FIFO_EARLY: 'nack' });
    expect(await push('second', numbered(2))).toBe(204);
    Object.assign(subscription, withAttempts(100));
    const later = await start();
    expect(await push('fourth', numbered(4), 'orders', later)).not.toBe(204);
    expect(await push('first', numbered(1), 'orders', later)).toBe(204);
    expect(handled).toEqual(['first', 'second']);
    expect(changes()).toEqual([expect.stringMatching(/^FIFO_EARLY is nack, .* uses park/)]);
  });

  test('is still refused with message ordering, which no update can change', async () => {
    const subscription = { ...withAttempts(10), enableMessageOrdering: true };
    await expect(started(subscription, { FIFO_EARLY: 'nack' })).rejects.toThrow(
      'message ordering is on',
    );
  });
});

test.each([
  [{ leaseMs: 70_000 }, 'leaseMs is 70000; it must be at least 160000'],
  [{ ttlSeconds: daySeconds }, 'ttlSeconds is 86400; it must be at least 1209600'],
])('receive still refuses the explicit option %j', async (dedup, reason) => {
  const { start, settled } = virtualService({ metadata: demanding });
  const receiving = start().ptk.receive('orders', () => {}, { token: 'platform', dedup });
  await expect(settled(receiving)).rejects.toThrow(reason);
});

test.each([
  [true, 10_000],
  [false, 60_000],
])('a short lease with isOnlyInstance %s, as dev sets it, is %d ms', (isOnlyInstance, leaseMs) => {
  const consumer = { name: 'orders', mode: 'lease', dedup: { leaseMs: 10_000 } } as const;
  const facts = factsOf({ pushConfig, ackDeadlineSeconds: 60 });
  const fit = decideFunctionFit({ isOnlyInstance, tuning: {} }, consumer, facts);
  expect(fit.consumer.dedup.leaseMs).toBe(leaseMs);
});
