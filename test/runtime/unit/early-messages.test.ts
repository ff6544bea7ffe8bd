import { expect, test, vi } from 'vitest';
import { refusalIfEarly, waitUntilDue } from '../../../src/runtime/consume/early-messages.ts';
import { ack, verdictOf } from '../../../src/shared/core/delivery.ts';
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
