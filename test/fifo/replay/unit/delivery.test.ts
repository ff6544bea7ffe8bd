import { expect, test } from 'vitest';
import { checkingForMissedReplay } from '../../../../src/runtime/consume/current-directives.ts';
import { ack } from '../../../../src/shared/core/delivery.ts';
import { noDirective } from '../../../../src/shared/fifo/directives/decide.ts';
import { withReplay } from '../../../../src/shared/fifo/replay/decide-progress.ts';
import {
  context,
  fifoProcesses,
  numbered,
  recording,
} from '../../../support/setups/memory-fifo-processes.ts';

const replayAt = (atMs: number) => ({ fromMs: 0, atMs, untilMs: atMs + 10_000 });

test('a finished message is nacked if only a read shows that a replay has begun', async () => {
  let directive = noDirective;
  const confirm = async () => {
    directive = { replay: replayAt(1_000) };
  };
  const deliver = checkingForMissedReplay(
    { directives: { confirm }, config: {} } as never,
    { mode: 'inbox' },
    () => directive,
  )(async () => ack('old'));
  expect((await deliver(numbered(1), context())).kind).toBe('nack');
  expect(await deliver(numbered(1), context())).toEqual(ack('old'));
});

test('a replay replaces an earlier request, and is refused after a later request', () => {
  const stored = { pausedMs: 5, replay: replayAt(2_000) };
  expect(withReplay(stored, replayAt(3_000))).toEqual({ pausedMs: 5, replay: replayAt(3_000) });
  expect(() => withReplay(stored, replayAt(1_000))).toThrow(
    'another replay was requested at 1970-01-01T00:00:02.000Z',
  );
});

test('a rewind that lifts a block makes a sweep of the stream due', async () => {
  const { system, process, store, cursor } = fifoProcesses('park');
  const startMs = system.clock.nowMs();
  const stamped = (seq: number) => {
    const stamp = (startMs + seq) * 1_000;
    return numbered(seq, { 'ptk-source': `o=aaaaaaaaaaaa n=${seq} t=${stamp} p=${stamp - 1_000}` });
  };
  let directive = noDirective;
  const handle = recording(ack('processed'), new Error('down'));
  const worker = process({ directive: () => directive, options: { maxAttempts: 1 } })(handle);
  const due = async () => (await Array.fromAsync(store.due('c', system.clock.nowMs()))).length;
  for (const seq of [1, 2]) await worker(stamped(seq), context());
  await system.time.advance(60_000);
  await worker.sweep();
  await system.time.advance(60_000);
  expect([(await cursor())?.blocked?.seq, await due()]).toEqual([2, 0]);

  // The seek never comes, and a later message rewinds the stream.
  directive = { replay: { ...replayAt(system.clock.nowMs()), fromMs: startMs } };
  await worker(stamped(3), context());
  expect([(await cursor())?.blocked, await due()]).toEqual([null, 1]);
});
