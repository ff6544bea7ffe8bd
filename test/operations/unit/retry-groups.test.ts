import { expect, test } from 'vitest';
import type { Problem } from '../../../src/shared/core/diagnosis.ts';
import { groupRetries } from '../../../src/shared/operations/diagnosis/decide-retry-groups.ts';
import { described, type Finding } from '../../../src/shared/operations/diagnosis/describe.ts';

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
  const { groups, others } = groupRetries([
    ...failing(4, 'crm', 'TypeError', { action: undefined }),
    ...failing(60, 'crm', 'Error'),
    ...failing(1, 'crm', 'Error', { cause: 'running' }),
    ...failing(5, 'mail', 'Error'),
  ]);
  expect(groups.map((one) => [one.consumer, one.problems.length, one.canRetry])).toEqual([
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
  expect(groupRetries(others)).toEqual({ groups: [], others });
});
