import { expect, test } from 'vitest';
import { decideReservation } from '../../../src/shared/execution/decide-shared-rate.ts';

const nowMs = 100_000;
const usual = { perSecond: 20, nowMs, used: 0, expired: 0, waiting: 1, readMs: 10, writeMs: 10 };

// `reservedMs` and `endsInMs` give the end of the timeline before and after, counted from `nowMs`.
test.each([
  ['a second of starts on a free timeline', { reservedMs: -5_000 }, [20, 0, 1_000]],
  ['one start at a low rate', { reservedMs: 0, perSecond: 0.2 }, [1, 0, 5_000]],
  ['what waits, after the others', { reservedMs: 600, waiting: 2 }, [2, 600, 700]],
  ['half as much again as it has used', { reservedMs: 600, used: 6 }, [10, 600, 1_100]],
  ['no more than it needs, if starts expired', { reservedMs: 0, used: 6, expired: 1 }, [7, 0, 350]],
  ['one start, if all expired', { reservedMs: 600, expired: 20 }, [1, 600, 650]],
  ['at most a second of starts', { reservedMs: 200, used: 20 }, [20, 200, 1_200]],
  ['less behind a long timeline', { reservedMs: 4_000, used: 20 }, [5, 4_000, 4_250]],
  ['later starts after a slow write', { reservedMs: 0, writeMs: 1_000 }, [20, 600, 1_600]],
  ['a margin after a slow read', { reservedMs: 0, readMs: 450 }, [20, 0, 1_300]],
  [
    "no long wait after the database's clock was set back",
    { reservedMs: 60_500, writtenInMs: 60_000 },
    [1, 500, 550],
  ],
])('a worker reserves %s', (_, given, [count, inMs, endsInMs = 0]) => {
  const { reservedMs, writtenInMs, ...facts } = { ...usual, writtenInMs: -6_000, ...given };
  const times = { atMs: nowMs + writtenInMs, freeAtMs: nowMs + reservedMs };
  const record = { v: 1, rev: 1, runId: '', opId: 'write', ...times } as const;
  expect(decideReservation({ ...facts, record })).toEqual({
    count,
    inMs,
    freeAtMs: nowMs + endsInMs,
  });
});
