import { expect, test } from 'vitest';
import { hash } from '../../../src/shared/core/message.ts';
import { unreleasedClaimsOf } from '../../../tools/simulate/checks/attempts.ts';
import { excused, withExceptionCounts } from '../../../tools/simulate/checks/exceptions.ts';
import { each } from '../../../tools/simulate/checks/guarantee.ts';
import { startMs } from '../../../tools/simulate/scenarios/basic/plan.ts';

test('an exception counts only the violations that it has excused, and each violation once', () => {
  const { broken, applied } = withExceptionCounts(() =>
    each([1, 2, 3, 4], (runs) => {
      const isAllowed =
        excused('stopBeforeRecord', runs < 3) || excused('outageEndsLease', runs < 4);
      return !isAllowed && runs > 1 && `${runs} runs`;
    }),
  );
  expect({ broken, applied }).toEqual({ broken: ['4 runs'], applied: { outageEndsLease: 2 } });
});

test.each([
  ['its dedup record', `ptk-dedup/billing~${hash('a')}`, 2],
  ['its cursor', 'ptk-cursors/billing~s', 2],
  ['another key', `ptk-dedup/billing~${hash('b')}`, 0],
  ['another consumer', `ptk-dedup/audit~${hash('a')}`, 0],
])(
  'a failed write of %s, and a stop after it, count only for their own message',
  (_, path, claims) => {
    const write = { what: `the update of ${path}`, atMs: startMs + 1 };
    const machines = [{ writes: [write], badCalls: [write], stops: [startMs + 2] }] as never;
    const claim = { consumer: 'billing', key: 'a', stream: 's' };
    expect(unreleasedClaimsOf({ machines, plan: { setup: { leaseMs: 10 } } }, claim, 0, 5)).toBe(
      claims,
    );
  },
);
