import { expect, test } from 'vitest';
import { checkingForMissedReplay } from '../../../../src/runtime/consume/replays.ts';
import { ack } from '../../../../src/shared/core/delivery.ts';
import { noDirective } from '../../../../src/shared/fifo/directives/decide.ts';
import { followDirectives } from '../../../../src/shared/fifo/directives/follow.ts';
import { withReplay } from '../../../../src/shared/fifo/replay/decide-progress.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { context, numbered } from '../../../support/setups/memory-fifo-processes.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

test('a worker that has failed to check for a replay moves no stream until a check succeeds', async () => {
  const [system, log] = [manualSystem(), silentLog];
  let isDown = true;
  const get = async () => (isDown ? Promise.reject(new Error('unavailable')) : undefined);
  const store = async () => ({ relayLeases: { get } }) as never;
  const directives = followDirectives({ store, system, log });
  let runs = 0;
  const rules = { directive: () => noDirective, isInStream: () => true };
  const deliver = checkingForMissedReplay(
    directives,
    rules,
  )(async () => {
    runs += 1;
    return ack('processed');
  });
  await directives.read();
  await expect(deliver(numbered(1), context())).rejects.toMatchObject({
    code: 'STORE_UNAVAILABLE',
  });
  expect(runs).toBe(0);
  isDown = false;
  expect([await deliver(numbered(1), context()), runs]).toEqual([ack('processed'), 1]);
});

const replayAt = (atMs: number) => ({ fromMs: 0, atMs, untilMs: atMs + 10_000 });

test('a replay replaces an earlier request, and is refused after a later request', () => {
  const stored = { pausedMs: 5, replay: replayAt(2_000) };
  expect(withReplay(stored, replayAt(3_000))).toEqual({ pausedMs: 5, replay: replayAt(3_000) });
  expect(() => withReplay(stored, replayAt(1_000))).toThrow(
    'another replay was requested at 1970-01-01T00:00:02.000Z',
  );
});
