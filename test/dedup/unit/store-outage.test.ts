import { describe, expect, test } from 'vitest';
import { ack, deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { faultyStore, silentStore } from '../../support/fakes/faulty-store.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

const down = silentStore<DedupRecord>();
const message = testMessage({ attributes: { 'ptk-key': 'k' } });

describe('dedup while its store is down', () => {
  test('closed, the default: the message is nacked without running', async () => {
    const { system, worker, meter } = dedupWorkers();
    const handler = counting();
    expect(await settled(system, worker({ store: down })(handler)(message, context()))).toEqual(
      nack('storeUnavailable'),
    );
    expect([handler.runs, meter.counts.get('ptk.dedup.unguarded outage')]).toEqual([0, undefined]);
  });

  test('open: the handler runs without dedup, with a metric and a warning', async () => {
    const { system, worker, meter, logged } = dedupWorkers();
    const handler = counting();
    const deliver = worker({ store: down, onOutage: 'open' })(handler);
    expect(await settled(system, deliver(message, context()))).toEqual(ack('processed'));
    expect([handler.runs, meter.counts.get('ptk.dedup.unguarded outage')]).toEqual([1, 1]);
    expect(logged).toMatchObject([
      { level: 'warn', text: 'run without dedup', fields: { key: 'k' } },
    ]);
  });

  test.each([
    ['open', { onOutage: 'open' }],
    ['shadow', { shadow: true }],
  ] as const)(
    '%s: the handler runs within 3 s, even with a long storeTimeoutMs',
    async (_, parts) => {
      const { system, worker } = dedupWorkers();
      const handler = counting();
      const delivered = worker({ store: down, ...parts, options: { storeTimeoutMs: 60_000 } })(
        handler,
      )(message, context());
      await system.time.advance(3_000);
      expect([await delivered, handler.runs]).toEqual([ack('processed'), 1]);
    },
  );

  test('closed: the store timeout covers both the claim and its read-back', async () => {
    const { system, worker } = dedupWorkers();
    const delivered = worker({ store: down })(counting())(message, context());
    await system.time.advance(1_000);
    expect(await delivered).toEqual(nack('storeUnavailable'));
  });

  test.each([
    ['closed', nack('storeUnavailable')],
    ['open', ack('processed')],
  ] as const)(
    '%s: a failed final write yields %o, and the handler runs once',
    async (onOutage, verdict) => {
      const { system, records, worker } = dedupWorkers();
      const handler = counting();
      const lost = {
        get: down.get,
        put: (...args: Parameters<typeof records.put>) =>
          args[1].state === 'done' ? down.put(...args) : records.put(...args),
      };
      expect(
        await settled(system, worker({ store: lost, onOutage })(handler)(message, context())),
      ).toEqual(verdict);
      expect(handler.runs).toBe(1);
    },
  );

  test.each([
    [1_500, 1],
    [2_900, 1],
    [6_000, 2],
  ])(
    'the final write is retried for one lease: an outage of %i ms leads to %i runs',
    async (awayMs, runs) => {
      const { system, records, worker } = dedupWorkers();
      let backAtMs = Number.POSITIVE_INFINITY;
      const away: typeof records = {
        get: (key) => (system.clock.nowMs() < backAtMs ? down.get(key) : records.get(key)),
        put: (...args) =>
          system.clock.nowMs() < backAtMs && args[1].state === 'done'
            ? down.put(...args)
            : records.put(...args),
      };
      const handler = counting();
      backAtMs = system.clock.nowMs() + awayMs;
      expect(await settled(system, worker({ store: away })(handler)(message, context()))).toEqual(
        nack('storeUnavailable'),
      );
      await system.time.advance(10_000);
      expect(await worker()(handler)(message, context())).toEqual(
        ack(runs === 1 ? 'duplicate' : 'processed'),
      );
      expect(handler.runs).toBe(runs);
    },
  );

  test('open: a handler error is still nacked', async () => {
    const { system, worker } = dedupWorkers();
    const deliver = worker({ store: down, onOutage: 'open' })(counting(new Error('boom')));
    expect(await settled(system, deliver(message, context()))).toEqual(nack('failed'));
  });

  test('open: an unreadable record is not an outage, so the message is nacked', async () => {
    const { records, worker } = dedupWorkers();
    const handler = counting();
    const odd = {
      ...faultyStore(records, []),
      put: async () => ({
        conflict: {
          record: { v: 2 } as unknown as DedupRecord,
          version: 'x',
          writtenAtMs: 0,
          nowMs: 0,
        },
      }),
    };
    expect(await worker({ store: odd, onOutage: 'open' })(handler)(message, context())).toEqual(
      nack('storeUnavailable'),
    );
    expect(handler.runs).toBe(0);
  });
});

describe('dedup in shadow mode', () => {
  const shadow = { shadow: true } as const;

  test('runs a duplicate, and counts and logs it', async () => {
    const { worker, meter, logged } = dedupWorkers();
    const handler = counting();
    const deliver = worker(shadow)(handler);
    expect([await deliver(message, context()), await deliver(message, context())]).toEqual([
      ack('processed'),
      ack('processed'),
    ]);
    expect([handler.runs, meter.counts.get('ptk.dedup.shadowed duplicate')]).toEqual([2, 1]);
    expect(logged).toMatchObject([
      { level: 'info', text: 'would not have run', fields: { key: 'k', reason: 'duplicate' } },
    ]);
  });

  test('runs a copy of a running message, and other content under a finished key, each once', async () => {
    const { system, worker, meter } = dedupWorkers();
    const hold = gate();
    const first = worker(shadow)(() => hold.opened)(message, context());
    const handler = counting();
    const deliver = worker(shadow)(handler);
    await system.time.advance(0);
    expect(await deliver(message, context())).toEqual(ack('processed'));
    hold.open();
    await first;
    expect(
      await deliver(testMessage({ attributes: { 'ptk-key': 'k' }, data: 'other' }), context()),
    ).toEqual(ack('processed'));
    expect(handler.runs).toBe(2);
    expect([
      meter.counts.get('ptk.dedup.shadowed busy'),
      meter.counts.get('ptk.dedup.shadowed conflict'),
    ]).toEqual([1, 1]);
  });

  test('returns the handler’s verdict after one run while the store is down', async () => {
    const { system, worker } = dedupWorkers();
    const refused = counting(deadLetter('refused', 'no'));
    expect(
      await settled(system, worker({ ...shadow, store: down })(refused)(message, context())),
    ).toEqual(deadLetter('refused', 'no'));
    expect(refused.runs).toBe(1);
  });

  test('runs copies in one process side by side, as they would run without dedup', async () => {
    const { worker } = dedupWorkers();
    const handler = counting();
    const deliver = worker(shadow)(handler);
    await Promise.all([deliver(message, context()), deliver(message, context())]);
    expect(handler.runs).toBe(2);
  });
});
