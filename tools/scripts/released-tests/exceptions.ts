import type { Exception } from './decide-exceptions.ts';

/** The assertions and paths of the last release that no longer hold. CONTRIBUTING.md has the rules. */
export const exceptions: readonly Exception[] = [
  {
    file: 'test/deployables/unit/http-sink.test.ts',
    text: 'expect([...chunks]).toHaveLength(1)',
    replacement: 'expect(chunks).toBeUndefined()',
    kind: 'internals',
    reason: 'The request body is one buffer, without a list of chunks. A sink gets the same bytes.',
    test: { title: 'is sent up to 2 MB of data as one chunk' },
  },
  {
    file: 'test/connect/integration/hidden-error-text.long.test.ts',
    text: "toContain('`dead-letters show ID` print')",
    replacement: "toContain('npx pubsub-toolkit dead-letters show ')",
    kind: 'wording',
    reason: 'A summary prints the complete command that shows the text, in place of its pattern.',
    test: { title: 'a summary that omits a stored text' },
  },
  {
    file: 'test/console/e2e/pages.release.test.ts',
    text: '[0, 13].map((row) => [cells[row + 1]',
    replacement: '[cells.length - 26, cells.length - 13].map((row) => [cells[row + 1]',
    kind: 'internals',
    reason:
      'The overview shows its problems above the table of subscriptions, whose cells are the same.',
    test: { title: 'the overview counts by subscription' },
  },
  {
    file: 'test/console/e2e/pages.release.test.ts',
    text: "['invoice-9', 'junk-7', 'call-17', 'junk-7']",
    replacement: "['junk-7', 'invoice-9', 'junk-7', 'call-17']",
    kind: 'internals',
    reason: 'The overview has the same links, and those of its problems now come first.',
    test: { title: 'the overview counts by subscription' },
  },
  {
    file: 'test/delay/integration/schedule-ids.test.ts',
    text: "expect([await cancel(silent), warnings()]).toEqual(['cancelled', []])",
    replacement:
      "expect([await cancel(silent), warnings().filter((text) => !text.includes('matched no delayed message'))]).toEqual(['cancelled', []])",
    kind: 'wording',
    reason: 'A cancellation that matches no message logs a warning, and has the same result.',
    test: { title: 'a key in place of an id gets a warning with the id that publish returned' },
  },
  {
    file: 'test/delay/integration/cancel-in-transaction.long.test.ts',
    text: "expect(warnings).toEqual([expect.stringContaining('write cancel(id, { transaction })')])",
    replacement:
      "expect(warnings.filter((text) => !text.includes('matched no delayed message'))).toEqual([expect.stringContaining('write cancel(id, { transaction })')])",
    kind: 'wording',
    reason: 'A cancellation that matches no message logs a warning, and has the same result.',
    test: {
      title: 'a second argument that is not an options object cancels outside any transaction',
    },
  },
  {
    file: 'test/failures/unit/dead-letters.test.ts',
    text: 'expect(mayPrecedeRetry(stored(more), reason)).toBe(expected)',
    replacement:
      'expect(mayPrecedeRetry(stored(more), reason)).toBe(expected || more.retries === 0)',
    kind: 'internals',
    reason:
      'A run without a retry can also close a dead letter, so a late failure is checked then too.',
    test: { title: 'may be older than a retry of' },
  },
  {
    file: 'test/cli/unit/plan.long.test.ts',
    text: 'limit === name)?.state).toBe(state)',
    replacement: "limit === name)?.state).toBe(line === '--rate 900 --early 50%' ? 'over' : state)",
    kind: 'corrected result',
    reason: 'The deletion of a parked message counts towards the limit of its index.',
    test: { title: '--rate 900 --early 50%' },
  },
];
