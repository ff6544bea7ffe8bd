import { describe, expect, test } from 'vitest';
import { createAdmission } from '../../../../src/shared/execution/admission.ts';
import { createRate } from '../../../../src/shared/execution/rate.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';
import { heldHandler, sharedPull } from '../support/shared-pull.ts';

const ids = (count: number) => Array.from({ length: count }, (_, n) => String(n));
const { signal } = new AbortController();

describe('rate', () => {
  test.each([0.5, 1, 2.5, 20, 3_000])(
    '%d a second is reached but not exceeded, even with late timers or after idling',
    async (perSecond) => {
      const { clock, time } = manualSystem();
      const rate = createRate(
        { ...clock, after: (delayMs, run) => clock.after(delayMs + 2, run) },
        perSecond,
      );
      await time.advance(60_000);
      const count = Math.ceil(perSecond);
      const starts: number[] = [];
      const start = () => starts.push(clock.monotonicMs());
      for (let n = 0; n <= 2 * count; n++) rate.acquire(() => start());
      expect(starts).toHaveLength(1);
      await time.advance((2_020 * count) / perSecond);
      expect(starts).toHaveLength(2 * count + 1);
      const spans = starts.slice(count).map((atMs, n) => atMs - Number(starts[n]));
      expect(Math.min(...spans)).toBeGreaterThanOrEqual((1_000 * count) / perSecond);
    },
  );

  test('a run whose signal aborts leaves its turn to the next one', async () => {
    const { clock, time } = manualSystem();
    const { waitForRate } = createAdmission(clock, 1);
    const lost = new AbortController();
    const runs = [signal, lost.signal, signal].map(waitForRate);
    lost.abort();
    await time.advance(1_000);
    expect(await Promise.all(runs)).toEqual([true, false, true]);
  });

  test('the pull leases about a second of messages, and assigns slots just before a start', async () => {
    const { fake, limits, advance, pull, guarded } = sharedPull(async () => {}, { perSecond: 2 });
    let placed = 0;
    const work = async () => {
      placed += 1;
      return guarded({ attributes: {} } as never, { signal });
    };
    for (const id of ids(3)) fake.deliver(id);
    for (const _ of ids(20)) void pull.slots.inPlace(work);
    await advance(2_000);
    expect(placed).toBeLessThanOrEqual(5);
    await advance(9_000);
    expect([limits, placed, pull.isIdle()]).toEqual([[3], 20, true]);
  });

  test('with slow handlers the window doubles, and it narrows again later', async () => {
    const { handle, end } = heldHandler();
    const { fake, limits, streams, advance } = sharedPull(handle, { perSecond: 2 });
    for (const id of ids(3)) fake.deliver(id);
    await advance(1_400);
    expect(limits).toEqual([3]);
    await advance(100);
    expect(limits).toEqual([3, 3]);
    for (const id of ids(3)) end(id);
    await advance();
    await advance(30_000);
    expect(streams[1]?.done).toEqual(['closed']);
  });

  test('close at once nacks messages that wait for the rate limit', async () => {
    const { fake, close, advance } = sharedPull(async () => {}, { perSecond: 1 });
    for (const id of ids(4)) fake.deliver(id);
    await advance();
    await close();
    expect(fake.done.toSorted()).toEqual(['ack 0', 'closed', 'nack 1', 'nack 2', 'nack 3']);
  });
});

describe('pause', () => {
  test('closes the stream before nacking, finishes running handlers and defers other work', async () => {
    const { handle, started, end } = heldHandler();
    const { fake, streams, controls, pull, advance } = sharedPull(handle, {
      options: { concurrency: 1 },
    });
    for (const id of ids(2)) fake.deliver(id);
    controls.pause();
    void pull.slots.inPlace(async () => started.push('stored'));
    end('0');
    await advance(5 * 3_600_000);
    expect(fake.done.filter((one) => one !== 'ack 0')).toEqual(['closed', 'nack 1']);
    expect([started, pull.isPaused(), pull.isIdle(), streams.length]).toEqual([
      ['0'],
      true,
      true,
      1,
    ]);
    controls.resume();
    streams[1]?.deliver('1');
    await advance();
    expect(started).toEqual(['0', 'stored', '1']);
  });

  test('closes a quiet stream at once, but not one that is just opening', async () => {
    const { fake, streams, controls, advance } = sharedPull(async () => {});
    await advance();
    controls.pause();
    controls.resume();
    controls.pause();
    expect([fake.done, streams[1]?.done]).toEqual([['closed'], []]);
    await advance();
    expect(streams[1]?.done).toEqual(['closed']);
  });

  test('nacks a message that is waiting for the rate limit', async () => {
    const { handle, started } = heldHandler();
    const { fake, controls, advance } = sharedPull(handle, { perSecond: 1 });
    for (const id of ids(2)) fake.deliver(id);
    await advance();
    controls.pause();
    await advance(5_000);
    expect(started).toEqual(['0']);
    expect(fake.done).toContain('nack 1');
  });

  test('close during a pause drops waiting work, and a later resume does nothing', async () => {
    const { controls, pull, close, streams, advance } = sharedPull(async () => {});
    controls.pause();
    await advance();
    await Promise.all([pull.slots.inPlace(() => Promise.reject(new Error('ran'))), close()]);
    controls.resume();
    expect([streams.length, controls.health()]).toEqual([1, undefined]);
  });
});

describe('health', () => {
  test.each([
    [5, 'gone'],
    [7, 'refused'],
    [16, 'refused'],
    [2, 'disconnected'],
  ])('status %i is reported as %s until a new stream stays open', async (code, state) => {
    const { fake, controls, advance } = sharedPull(async () => {});
    const fail = () =>
      fake.emit('error', Object.assign(new Error('no'), { code })) && fake.emit('close');
    fail();
    while (!fake.done.includes('opened')) await advance(100);
    expect(controls.health()).toMatchObject({ ok: false, state });
    fail();
    await advance(4_000);
    expect(controls.health()).toMatchObject({ ok: false, state });
    await advance(8_000);
    expect(controls.health()).toEqual({ name: 's', ok: true, state: 'running', paused: false });
  });

  test('a stream that the client replaces at once is no fault', async () => {
    const { fake, controls, advance } = sharedPull(async () => {});
    const tracker: { stream?: object } = {};
    Object.assign(fake, { _subscriber: { _stream: { _streams: [tracker] } } });
    fake.emit('debug', {});
    expect(controls.health()?.ok).toBe(true);
    tracker.stream = {};
    await advance(5_000);
    expect(controls.health()?.ok).toBe(true);
  });
});
