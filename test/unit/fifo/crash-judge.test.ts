import { expect, test } from 'vitest';
import { judgeOperated } from '../../crash/fifo/operated-judge.ts';

const unknown = 'this command may have taken effect before';

/**
 * Number 1 runs, a skip of number 2 is refused after it wrote revisions 3 and 4, and then the given
 * numbers run.
 */
function findingsAfter(reason: string, later: readonly number[], fence = 5): string[] {
  const begins = [1, ...later].map((seq, at) => ({
    worker: 'w',
    seq,
    key: '',
    fence: at === 0 ? 1 : fence,
    at,
    beside: [],
  }));
  const skip = {
    cell: 's',
    verb: 'skip',
    seq: 2,
    force: false,
    kind: 'refused',
    reason,
    revs: [3, 4],
  } as const;
  return judgeOperated({
    last: 3,
    begins,
    commands: [skip],
    letters: [{ seq: 2, reason: 'skipped' }],
    excuses: [],
  }).map(({ text }) => text);
}

test('the fifo crash test accepts either outcome of a command whose outcome is reported as unknown', () => {
  expect([findingsAfter(unknown, [3]), findingsAfter(unknown, [2, 3])]).toEqual([[], []]);
});

test('it reports a refused command that took effect without saying so, and a gap that the command cannot explain', () => {
  expect(findingsAfter('try again', [3])).toEqual(['number 3 began after 1']);
  expect(findingsAfter(unknown, [3], 4)).toEqual(['number 3 began after 1']);
});
