import { expect, test } from 'vitest';
import { canRetryGroup, groupProblems } from '../../../src/operator/diagnosis/decide-groups.ts';
import { described, type Finding } from '../../../src/operator/diagnosis/describe.ts';
import type { RetryingRow } from '../../../src/shared/backends/store/inspection.ts';
import type { Problem } from '../../../src/shared/core/diagnosis.ts';

const groupsOf = (problems: Problem[], retrying: RetryingRow[] = []) =>
  groupProblems({ problems, retrying, registered: [], nowMs: 0 });

const failing = (
  count: number,
  consumer: string,
  name: string,
  more?: Partial<Finding>,
): Problem[] =>
  Array.from({ length: count }, (_, n) => ({
    consumer,
    key: `k${n}`,
    ...(n % 2 === 1 && { stream: `s${n}` }),
    diagnosis: described({
      cause: 'handler-failed',
      level: 'problem',
      action: 'retry',
      attempts: n + 1,
      failure: { name, code: '', place: '', message: `order ${n}` },
      ...more,
    }),
  }));

test('retries are grouped by consumer and error, whatever their stream, attempts and error message', () => {
  const { groups, others } = groupsOf([
    ...failing(4, 'crm', 'TypeError', { action: undefined }),
    ...failing(60, 'crm', 'Error'),
    ...failing(1, 'crm', 'Error', { cause: 'running' }),
    ...failing(5, 'mail', 'Error'),
  ]);
  expect(groups.map((one) => [one.consumer, one.problems.length, canRetryGroup(one)])).toEqual([
    ['crm', 61, true],
    ['mail', 5, true],
    ['crm', 4, false],
  ]);
  expect(others).toEqual([]);
});

test('a few retries, and blocked streams with the same error, keep their own diagnoses', () => {
  const others = [
    ...failing(3, 'crm', 'Error'),
    ...failing(9, 'crm', 'Error', { cause: 'attempts-exhausted' }),
  ];
  expect(groupsOf(others)).toEqual({ groups: [], others });
});

test('listed retries join the diagnosed retries, and each message or stream counts once', () => {
  const failure = { name: 'Error', code: '', place: '' };
  const listed = [
    { key: 'k0' },
    { key: 'k1', stream: 'the published name of s1' },
    { key: 'a' },
    { key: 'b1', stream: 'batch' },
    { key: 'b2', stream: 'batch' },
    { key: 'planned', failure: undefined },
  ].map((row) => ({ consumer: 'crm', failure, firstSeenAtMs: 0, ...row }) as RetryingRow);
  const { groups } = groupsOf(failing(2, 'crm', 'Error'), listed);
  expect(groups.map(({ members }) => members.map(({ key }) => key))).toEqual([
    ['k0', 'k1', 'a', 'b1'],
  ]);
});
