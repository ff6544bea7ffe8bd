import { expect, test, vi } from 'vitest';
import {
  type HoldUntil,
  refusalIfEarly,
  retryIfEarly,
  waitUntilDue,
} from '../../../src/runtime/consume/early-messages.ts';
import { ack, nackWithWait, verdictOf } from '../../../src/shared/core/delivery.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

const startMs = Date.parse('2026-01-01T00:00:00Z');
const dueIn = (ms: number) => ({ 'ptk-deliver-at': new Date(startMs + ms).toISOString() });

function delivered(attributes: Record<string, string>) {
  let nowMs = startMs;
  let fire = () => {};
  const after: Clock['after'] = (delayMs, run) => {
    fire = () => {
      nowMs += delayMs;
      run();
    };
    return () => {};
  };
  const clock = { nowMs: () => nowMs, monotonicMs: () => nowMs, after };
  const handler = vi.fn(async () => {});
  const layers = vi.fn(async () => refusalIfEarly(clock, message) ?? verdictOf(await handler()));
  const stop = new AbortController();
  const message = { ...testMessage({ attributes }), publishTimeMs: startMs };
  const verdict = waitUntilDue(clock, message, { signal: stop.signal }).then(
    (refusal) => refusal ?? layers(),
  );
  return { verdict, handler, layers, stop, fire: () => fire() };
}

test('a message that is due soon waits, and then runs', async () => {
  const { verdict, handler, fire } = delivered(dueIn(3_000));
  expect(handler).not.toHaveBeenCalled();
  fire();
  expect(await verdict).toEqual(ack('processed'));
});

test('a message whose wait is aborted is nacked', async () => {
  const { verdict, stop } = delivered(dueIn(3_000));
  stop.abort();
  expect(await verdict).toMatchObject({ kind: 'nack', reason: 'early' });
});

test.each([
  [dueIn(3_600_000), 'refused', 0],
  [{ 'ptk-delay-ms': '3600000' }, 'refused', 0],
  [{ 'ptk-deliver-at': 'tomorrow' }, 'malformed', 0],
  [{ ...dueIn(3_600_000), 'ptk-stream': 's' }, 'refused', 1],
])(
  '%j is a dead letter, and reaches the layers only in a stream',
  async (attributes, reason, calls) => {
    const { verdict, handler, layers } = delivered(attributes);
    expect(await verdict).toMatchObject({ kind: 'deadLetter', reason });
    expect([handler.mock.calls.length, layers.mock.calls.length]).toEqual([0, calls]);
  },
);

test.each([dueIn(-1), { ...dueIn(3_600_000), 'ptk-dead-reason': 'refused' }])(
  '%j runs at once',
  async (attributes) => {
    expect(await delivered(attributes).verdict).toEqual(ack('processed'));
  },
);

function deferred(
  attributes: Record<string, string>,
  holdUntil: HoldUntil = async (_, atMs) => atMs,
) {
  const clock = { nowMs: () => startMs, monotonicMs: () => 0, after: () => () => {} };
  const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  return { log, verdict: retryIfEarly({ clock, log }, testMessage({ attributes }), holdUntil) };
}
const waitOf = (ms: number) => nackWithWait({ forMs: 0, untilMs: startMs + ms });

test('a function waits at most 366 days at a time', async () => {
  const { verdict } = deferred({ 'ptk-deliver-at': '9999-12-31T00:00:00Z' });
  expect(await verdict).toEqual(waitOf(366 * 86_400_000));
});

test("a function rejects an invalid due time, except on the delay function's input", async () => {
  const invalid = { 'ptk-deliver-at': 'tomorrow' };
  expect(await deferred(invalid).verdict).toMatchObject({ reason: 'malformed' });
  expect(await deferred(invalid, async () => undefined).verdict).toBeUndefined();
});

test('a redriven message waits for its due time, unless it is a dead letter again', async () => {
  const redriven = {
    ...dueIn(60_000),
    'ptk-redriven': '2026-01-01T00:00:00Z billing',
    CloudPubSubDeadLetterSourceSubscription: 'billing',
  };
  expect(await deferred(redriven).verdict).toEqual(waitOf(60_000));
  const dead = { ...redriven, CloudPubSubDeadLetterSourceDeliveryCount: '5' };
  expect(await deferred(dead).verdict).toBeUndefined();
});

test.each(['ptk-delay-id', 'ptk-target'])('a function warns that it ignores %s', async (name) => {
  const { log, verdict } = deferred({ ...dueIn(60_000), [name]: 'x' });
  await verdict;
  expect(log.warn).toHaveBeenCalledWith({}, expect.stringContaining(`${name} has no effect`));
});
