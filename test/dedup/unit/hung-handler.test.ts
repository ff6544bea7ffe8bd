import { describe, expect, test } from 'vitest';
import { ack, nack, type Verdict } from '../../../src/shared/core/delivery.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { fakePull } from '../../support/fakes/fake-subscription.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

const hang = () => new Promise<never>(() => {});

describe('a handler that hangs', () => {
  test('is aborted and logged after `maxRunMs`, and loses its key one lease later', async () => {
    const { system, worker, logged, meter } = dedupWorkers();
    const options = { maxRunMs: 60_000 };
    const signals: AbortSignal[] = [];
    void worker({ options })((_, { signal }) => {
      signals.push(signal);
      return hang();
    })(testMessage(), context());
    await system.time.advance(59_000);
    const other = worker({ options })(counting());
    expect([await other(testMessage(), context()), signals[0]?.aborted]).toEqual([
      nack('inProgress', expect.any(Number)),
      false,
    ]);
    await system.time.advance(5_000);
    expect(signals[0]?.reason).toMatchObject({
      message: 'the handler exceeded maxRunMs (60000 ms)',
    });
    expect(await other(testMessage(), context())).toEqual(ack('processed'));
    expect(logged).toMatchObject([
      {
        level: 'error',
        text: expect.stringContaining('handler exceeded maxRunMs'),
        fields: { messageId: '1' },
      },
      { level: 'warn', text: 'handler failed' },
    ]);
    expect(meter.counts.get('ptk.dedup.given_up')).toBe(1);
  });

  test('but succeeds within one more lease completes its message', async () => {
    const { system, worker, record } = dedupWorkers();
    const hold = gate();
    const first = worker({ options: { maxRunMs: 60_000 } })(() => hold.opened)(
      testMessage({ attributes: { 'ptk-key': 'k' } }),
      context(),
    );
    await system.time.advance(61_000);
    hold.open();
    expect([await settled(system, first), (await record('k'))?.state]).toEqual([
      ack('processed'),
      'done',
    ]);
  });

  test('blocks neither an aborted duplicate nor a redelivery after `maxRunMs`', async () => {
    const { system, worker } = dedupWorkers();
    const handler = counting();
    let isHung = true;
    const deliver = worker({ options: { maxRunMs: 60_000 } })(() => (isHung ? hang() : handler()));
    void deliver(testMessage(), context());
    const given = new AbortController();
    const copy = deliver(testMessage(), { signal: given.signal });
    given.abort();
    expect(await copy).toEqual(nack('inProgress'));
    await system.time.advance(64_000);
    isHung = false;
    expect(await deliver(testMessage(), context())).toEqual(ack('processed'));
  });

  test('past maxExtensionMs leaves no timer once it returns or the pull closes', async () => {
    const hold = gate();
    const { fake, system, pull, timers } = fakePull(
      ({ messageId }) =>
        messageId === 'hangs' ? hang() : hold.opened.then(() => ack('processed')),
      { options: { maxExtensionMs: 5_000 } },
    );
    fake.deliver('slow');
    fake.deliver('hangs');
    await system.time.advance(6_000);
    expect(timers.size).toBe(2);
    hold.open();
    await system.time.settled();
    expect(timers.size).toBe(1);
    const closed = pull.close({ timeoutMs: 0 });
    await system.time.advance(1_000);
    await closed;
    expect(timers.size).toBe(0);
  });

  test('frees its concurrency slot one minute after maxExtensionMs', async () => {
    const hold = gate();
    let end: (verdict: Verdict) => void = () => {};
    const { fake, system, pull, logged } = fakePull(
      ({ messageId }) =>
        messageId === 'hangs'
          ? new Promise((resolve) => {
              end = resolve;
            })
          : hold.opened.then(() => ack('processed')),
      { options: { concurrency: 1, maxExtensionMs: 5_000 } },
    );
    hold.open();
    fake.deliver('hangs');
    await system.time.advance(64_000);
    fake.deliver('next');
    await system.time.advance(999);
    expect(fake.done).toEqual([]);
    await system.time.advance(1);
    expect(fake.done).toEqual(['nack hangs', 'ack next']);
    expect(logged.at(-1)).toContain('error: handler abandoned');
    end(ack('processed'));
    await pull.close();
    expect(fake.done.filter((how) => how.endsWith('hangs'))).toEqual(['nack hangs']);
  });
});
