import type { Cause } from '../../../../src/shared/core/diagnosis.ts';
import { each, type SimulatedPromise } from '../../checks/guarantee.ts';
import { minute } from '../basic/plan.ts';
import type { Look } from './observer.ts';
import type { Fault } from './plan.ts';
import type { Outcome } from './run.ts';

const causes: Readonly<Record<Fault, readonly Cause[]>> = {
  overtaken: ['not-swept'],
  lost: ['not-delivered'],
  stopped: ['not-swept', 'process-died'],
  unpublished: ['unpublished'],
};

/** The time from which every look must report the fault. Only a backlog may hide one. */
function reportedFromMs({ plan, faultAtMs, backlog }: Outcome): number {
  const { fault } = plan.setup;
  if (fault === 'unpublished') return faultAtMs + 2 * minute;
  if (fault === 'stopped') return faultAtMs + 7 * minute;
  // A report covers up to ten minutes, and counts for seven.
  return Math.max(faultAtMs, backlog.endMs) + 17 * minute;
}

export const promises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'Without a fault, `status` reports no problem',
    check: ({ plan, looks }) =>
      each(
        plan.setup.fault ? [] : looks,
        ({ atMs, findings: [first] }) =>
          first !== undefined && `at ${atMs} ms, status reported ${first.what}: ${first.why}`,
      ),
  },
  {
    row: '`status` reports a stream that starves',
    check(outcome) {
      const { fault } = outcome.plan.setup;
      const isReported = ({ findings }: Look) =>
        findings.some(
          ({ diagnosis }) => fault && diagnosis && causes[fault].includes(diagnosis.cause),
        );
      return each(
        outcome.looks.filter(({ atMs }) => fault && atMs >= reportedFromMs(outcome)),
        (look) => !isReported(look) && `at ${look.atMs} ms, status missed the fault ${fault}`,
      );
    },
  },
];

const looksWith = (of: Look['backlogs'][number]['of']) => (outcome: Outcome) =>
  outcome.looks.filter(({ backlogs }) => backlogs.some((one) => one.of === of)).length;

export const situations: Readonly<Record<string, (outcome: Outcome) => number>> = {
  'status finds streams behind a backlog': looksWith('streams'),
  'status finds a backlog in the outbox': looksWith('outbox'),
};
