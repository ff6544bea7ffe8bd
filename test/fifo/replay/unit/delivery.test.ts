import { expect, test } from 'vitest';
import { checkingForMissedReplay } from '../../../../src/runtime/consume/replays.ts';
import { ack } from '../../../../src/shared/core/delivery.ts';
import { noDirective } from '../../../../src/shared/fifo/directives/decide.ts';
import { withReplay } from '../../../../src/shared/fifo/replay/decide-progress.ts';
import { context, numbered } from '../../../support/setups/memory-fifo-processes.ts';

const replayAt = (atMs: number) => ({ fromMs: 0, atMs, untilMs: atMs + 10_000 });

test('a finished message is nacked if a replay becomes known during its delivery', async () => {
  let directive = noDirective;
  const deliver = checkingForMissedReplay({ directive: () => directive })(async () => {
    directive = { replay: replayAt(1_000) };
    return ack('old');
  });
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
