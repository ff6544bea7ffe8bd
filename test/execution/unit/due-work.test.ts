import { describe, expect, test } from 'vitest';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const names = (count: number) => Array.from({ length: count }, (_, index) => `m${index + 1}`);

/** Workers whose periodic search for due work is so rare that it cannot hide a lost timer. */
function workers(handle: (name: string) => unknown) {
  const { start, advance, pause, settled, warnings } = virtualService({ redeliverMs: 100 });
  const calls: string[] = [];
  const { ptk } = start();
  return {
    advance,
    pause,
    settled,
    warnings,
    ptk,
    calls,
    async add(options = {}) {
      const worker = start();
      const record = ({ key }: { key: string }) => calls.push(key) && handle(key);
      const subscription = await settled(
        worker.ptk.subscribe('orders', record, { ...options, pull: { sweepEveryMs: 3_600_000 } }),
      );
      return Object.assign(worker, { subscription });
    },
    async publish(count: number, order: object) {
      await settled(
        ptk.publish(
          'orders',
          names(count).map((key) => ({ key, text: key, ...order })),
        ),
      );
    },
  };
}

describe('a backlog behind the retry of a stream', () => {
  async function started() {
    const all = workers((): unknown =>
      all.calls.length === 1 ? retry({ delayMs: 20_000 }) : all.pause(10_000),
    );
    const first = await all.add();
    await all.publish(6, { stream: 's' });
    await all.advance(25_000);
    expect(all.calls).toEqual(['m1', 'm1']);
    return { ...all, first };
  }

  test('runs without a break, however long it takes', async () => {
    const { advance, calls } = await started();
    await advance(50_000);
    expect(calls).toEqual(['m1', ...names(6)]);
  });

  test('lets other messages have the only slot', async () => {
    const all = workers((): unknown =>
      all.calls.length === 1 ? retry({ delayMs: 20_000 }) : all.pause(10_000),
    );
    await all.add({ concurrency: 1 });
    await all.publish(12, { stream: 's' });
    await all.advance(25_000);
    await all.settled(all.ptk.publish('orders', { key: 'other', text: 'other' }));
    await all.advance(45_000);
    expect(all.calls).toContain('other');
  });

  test.each(['close', 'pause'] as const)(
    'stops at %s, and another worker continues at once',
    async (stop) => {
      const { advance, calls, first, add } = await started();
      void first.subscription[stop]();
      await advance(10_000);
      expect(calls).toEqual(['m1', 'm1']);
      await add();
      await advance(1_000);
      expect(calls).toEqual(['m1', 'm1', 'm2']);
    },
  );

  test('continues when the lease of a crashed worker expires', async () => {
    const { advance, calls, first, add } = await started();
    first.isDead = true;
    await add();
    await advance(130_000);
    expect(calls).toEqual(['m1', 'm1', ...names(6)]);
  });
});

test.each([
  ['a message', {}],
  ['a stream', { stream: 's' }],
  ['a dead letter', {}],
])('repeated immediate retries of %s back off, with one warning', async (kind, order) => {
  const isLetter = kind === 'a dead letter';
  const all = workers((): unknown =>
    isLetter && all.calls.length === 1 ? deadLetter('refused', 'no') : retry({ delayMs: 0 }),
  );
  await all.add();
  await all.publish(1, order);
  await all.advance(1_000);
  if (isLetter) await all.settled(all.ptk.deadLetters.retry({ consumer: 'orders' }));
  await all.advance(25_000);
  expect(all.calls.length).toBeOneOf([15, 16]);
  expect(all.warnings.filter((text) => text.includes('without a delay'))).toHaveLength(1);
});

describe('retried dead letters', () => {
  async function dead(count: number, order: object, handle: (name: string) => unknown) {
    let isFixed = false;
    const all = workers((name) => (isFixed ? handle(name) : deadLetter('refused', 'no')));
    const first = await all.add();
    await all.publish(count, order);
    await all.advance(60_000);
    expect(all.calls.splice(0)).toHaveLength(count);
    isFixed = true;
    return {
      ...all,
      first,
      retryAll: () => all.settled(all.ptk.deadLetters.retry({ consumer: 'orders' })),
    };
  }

  test.each([{ stream: 's' }, { orderingKey: 'k' }])(
    'of %o run one at a time and in order on two workers',
    async (order) => {
      const events: string[] = [];
      const all = await dead(110, order, async (name): Promise<void> => {
        events.push(name);
        await all.pause(300);
        events.push(name);
      });
      await all.add();
      await all.retryAll();
      await all.advance(70_000);
      expect(events).toEqual(names(110).flatMap((name) => [name, name]));
    },
  );

  test('wait behind a postponed retry, and continue after a failed retry', async () => {
    const verdicts = [retry({ delayMs: 600_000 }), deadLetter('refused', 'no')];
    const { retryAll, advance, calls } = await dead(3, { stream: 's' }, () => verdicts.shift());
    await retryAll();
    await advance(599_000);
    expect(calls).toEqual(['m1']);
    await advance(3_000);
    expect(calls).toEqual(['m1', ...names(3)]);
  });

  test('stay due however often a pause prevents their start', async () => {
    const { retryAll, advance, calls, first } = await dead(1, {}, () => {});
    first.afterCall = (what) => what.includes('ptk-dedup') && first.subscription.pause();
    await retryAll();
    for (let pauses = 0; pauses < 7; pauses++) await advance(1_000).then(first.subscription.resume);
    expect(calls).toEqual([]);
    first.afterCall = () => {};
    await advance(1_000);
    expect(calls).toEqual(['m1']);
  });
});

test('a stored queue takes turns with other messages for the only slot', async () => {
  let isFixed = false;
  const all = workers((): unknown => (isFixed ? all.pause(2_000) : deadLetter('refused')));
  await all.add({ concurrency: 1 });
  await all.publish(10, { orderingKey: 'k' });
  await all.advance(10_000);
  isFixed = true;
  await all.settled(all.ptk.deadLetters.retry({ consumer: 'orders' }));
  await all.advance(5_000);
  await all.settled(all.ptk.publish('orders', { key: 'other', text: 'other' }));
  await all.advance(5_000);
  expect(all.calls).toContain('other');
  await all.advance(20_000);
  expect(all.calls.slice(10).filter((name) => name !== 'other')).toEqual(names(10));
});
