import { expect, test } from 'vitest';
import { trackProgress } from '../../../demo/progress.ts';

test.each([
  ['new effects are progress', [0, 1, 1, 2], [], [0, 0, 1, 0]],
  ['effects beyond the expected number are not progress', [9, 10, 11, 12], [], [0, 0, 1, 2]],
  ['a shrinking backlog is progress', [1, 1, 1, 1], [9, 8, 8, 7], [0, 0, 1, 0]],
  ['a backlog that shrinks after growing is progress', [1, 1, 1, 1], [2, 9, 8, 7], [0, 1, 0, 0]],
  ['a backlog that rises and falls is progress once', [1, 1, 1, 1], [1, 0, 1, 0], [0, 0, 1, 2]],
])('%s', (_, counts, backlogs, expected) => {
  const stalledMs = trackProgress(10);
  expect(
    counts.map((effects, nowMs) => stalledMs({ effects, backlog: backlogs[nowMs], nowMs })),
  ).toEqual(expected);
});
