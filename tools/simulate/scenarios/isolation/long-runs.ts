import { type Checked, each, together } from '../../checks/guarantee.ts';
import type { Choices } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';
import { runsOf } from './history.ts';
import { type Incident, times } from './incidents.ts';
import type { Outcome } from './outcome.ts';
import { hour, type Item, terraformBackOff } from './plan.ts';

/**
 * Healthy handlers run for up to two and a half hours, several in a row, and quick messages wait
 * behind them. Nothing fails.
 */
export function longRuns({ pick, isBelow }: Choices): Incident {
  const concurrency = pick(1, 1, 2);
  const streams = pick(0, 0, 1, 3);
  const place = (n: number) => streams > 0 && { stream: `l${n % streams}` };
  const lengths = pick([35, 35, 35], [70, 20], [150, 5]);
  const long = lengths.flatMap((minutes) => times(concurrency, () => minutes * minute));
  // The sweeps read parked messages again and again, so streams get few.
  const quick = streams > 0 ? 6 : pick(12, 30, 200);
  return {
    aim: 'long runs',
    delivery: 'pull',
    forMs: 5 * minute,
    concurrency,
    workers: streams > 0 ? 1 : pick(1, 1, 2),
    transaction: false,
    hasRetryOption: isBelow(0.5),
    timeoutMs: pick<Incident['timeoutMs']>('default', 'default', 3 * hour, 48 * hour),
    ...(isBelow(0.5) && { maxDeliveryAttempts: 5, doublingBackOff: terraformBackOff }),
    items: [
      ...long.map(
        (takesMs, n): Item => ({
          id: `l${n + 1}`,
          atMs: 5_000 + n * 100,
          behaviour: 'long',
          takesMs,
          ...place(n),
        }),
      ),
      // Half of them arrive after the first stream has ended.
      ...times(
        quick,
        (n): Item => ({
          id: `q${n}`,
          atMs: n <= quick / 2 ? 10_000 : 2 * minute,
          behaviour: 'slow',
          takesMs: 100,
          ...place(n),
        }),
      ),
    ],
  };
}

function faultOf(outcome: Outcome, item: Item): string | false {
  const runs = runsOf(outcome, item);
  for (const { beganAtMs, abortedAtMs } of runs.map(({ call }) => call))
    if (abortedAtMs !== undefined)
      return `${item.id} was aborted at ${abortedAtMs} ms, after running for ${abortedAtMs - beganAtMs} ms`;
  if (outcome.deadLetters.has(item.id)) return `${item.id} is a dead letter`;
  if (runs.length !== 1) return `${item.id} ran ${runs.length} times`;
  return runs[0]?.result !== 'done' && `${item.id} did not finish`;
}

/** Each of these handlers needs less than its timeout. */
export function checkLongRuns(outcome: Outcome): Checked {
  const { items, setup } = outcome.plan;
  if (setup.aim !== 'long runs') return together();
  return together(
    each(items, (item) => faultOf(outcome, item)),
    each(
      [...Map.groupBy(outcome.errors, ({ text }) => text)],
      ([text, all]) => `"${text}" was logged ${all.length} times, first at ${all[0]?.atMs} ms`,
    ),
  );
}
