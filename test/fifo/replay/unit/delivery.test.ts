import { expect, test } from 'vitest';
import { withReplay } from '../../../../src/shared/fifo/replay/decide-progress.ts';

const replayAt = (atMs: number) => ({ fromMs: 0, atMs, untilMs: atMs + 10_000 });

test('a replay replaces an earlier request, and is refused after a later request', () => {
  const stored = { pausedMs: 5, replay: replayAt(2_000) };
  expect(withReplay(stored, replayAt(3_000))).toEqual({ pausedMs: 5, replay: replayAt(3_000) });
  expect(() => withReplay(stored, replayAt(1_000))).toThrow(
    'another replay was requested at 1970-01-01T00:00:02.000Z',
  );
});
