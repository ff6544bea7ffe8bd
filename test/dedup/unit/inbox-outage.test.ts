import { describe, expect, test } from 'vitest';
import { createInbox } from '../../../src/low-level/inbox.ts';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';
import type { InboxStore } from '../../../src/shared/dedup/inbox.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { context, counting } from '../../support/setups/memory-dedup-workers.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

const silent = () => new Promise<never>(() => {});

/** An inbox whose store implements only the given methods. All other calls hang. */
function setUp(store: Partial<InboxStore<undefined>>, handler = counting()) {
  const system = manualSystem();
  const options = { storeTimeoutMs: 1_000 };
  const inbox = createInbox<undefined>({
    consumer: 'c',
    store: { get: silent, transact: silent, ...store },
    system,
    log: silentLog,
    options,
  });
  const verdicts: unknown[] = [];
  void inbox(handler)(testMessage(), context()).then((verdict) => verdicts.push(verdict));
  return { system, handler, verdicts };
}

describe('an inbox whose store does not respond', () => {
  test('nacks after both the transaction and the read-back time out', async () => {
    const { system, verdicts } = setUp({});
    await system.time.advance(1_999);
    expect(verdicts).toEqual([]);
    await system.time.advance(1);
    expect(verdicts).toEqual([nack('storeUnavailable')]);
  });

  test('does not run the handler if the transaction starts after the timeout', async () => {
    const late = gate();
    const { system, handler, verdicts } = setUp({
      get: async () => undefined,
      transact: async (_key, work) => {
        await late.opened;
        return (await work(undefined, undefined)) ? 'committed' : 'nothing';
      },
    });
    await system.time.advance(1_000);
    late.open();
    await system.time.settled();
    expect([verdicts, handler.runs]).toEqual([[nack('storeUnavailable')], 0]);
  });

  test('nacks when the commit times out, not counting the handler’s run time', async () => {
    const hold = gate();
    const handler = Object.assign(() => hold.opened, { runs: 0 });
    const transact: InboxStore<undefined>['transact'] = async (_key, work) => {
      await work(undefined, undefined);
      return silent();
    };
    const { system, verdicts } = setUp(
      { get: async () => undefined, transact },
      handler as unknown as ReturnType<typeof counting>,
    );
    await system.time.advance(60_000);
    hold.open();
    await system.time.advance(999);
    expect(verdicts).toEqual([]);
    await system.time.advance(1);
    expect(verdicts).toEqual([nack('storeUnavailable')]);
  });
});

test('an inbox whose store fails fast shares its retries and nacks only after the timeout', async () => {
  const system = manualSystem();
  let calls = 0;
  const refuse = async () => {
    calls += 1;
    throw new ToolkitError('STORE_UNAVAILABLE', 'quota');
  };
  const store: InboxStore<undefined> = { get: refuse, transact: refuse };
  const deliver = createInbox<undefined>({ consumer: 'c', store, system, log: silentLog })(
    counting(),
  );
  const verdicts: unknown[] = [];
  for (let message = 0; message < 100; message++)
    void deliver(testMessage({ messageId: `m${message}` }), context()).then((verdict) =>
      verdicts.push(verdict),
    );
  await system.time.advance(1);
  const first = calls;
  await system.time.advance(2_000);
  expect([verdicts, first, calls - first < 10]).toEqual([[], 200, true]);
  await system.time.advance(10_000);
  expect(verdicts).toEqual(Array(100).fill(nack('storeUnavailable')));
});

test('an inbox whose store answers leaves no timer behind', async () => {
  const manual = manualSystem();
  const timers = new Set<number>();
  let count = 0;
  const clock: Clock = {
    ...manual.clock,
    after() {
      const timer = ++count;
      timers.add(timer);
      return () => timers.delete(timer);
    },
  };
  const store: InboxStore<undefined> = {
    get: silent,
    transact: async (_key, work) => ((await work(undefined, undefined)) ? 'committed' : 'nothing'),
  };
  const deliver = createInbox<undefined>({
    consumer: 'c',
    store,
    system: { ...manual, clock },
    log: silentLog,
  })(counting());
  expect(await deliver(testMessage(), context())).toEqual(ack('processed'));
  expect([count, timers.size]).toEqual([4, 0]);
});
