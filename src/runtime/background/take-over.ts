import { clockLagMs, type LeasedRecords } from '../../shared/execution/scheduling/leased-runner.ts';
import { takeOverCheckAtMs } from '../../shared/failures/retries/decide.ts';
import type { Membership } from '../../shared/fifo/joining/membership.ts';

/**
 * The records of another subscription of the same consumer and topic, which run here once that
 * subscription is deleted. Until then they are only watched.
 */
export function takenOver(
  records: LeasedRecords,
  subscription: string,
  membership: Pick<Membership, 'replaces' | 'takesOver'>,
): LeasedRecords {
  const { clock } = records.system;
  const isReplaced = () => membership.replaces().includes(subscription);
  let checkedAtMs = 0;
  const lookAtMs = (dueAtMs: number | undefined) =>
    dueAtMs === undefined || isReplaced() ? dueAtMs : takeOverCheckAtMs(dueAtMs, checkedAtMs);
  const nextDueAtMs = async () => lookAtMs(await records.nextDueAtMs());
  return {
    ...records,
    nextDueAtMs,
    watch: (fromMs, onNext, ...rest) =>
      records.watch(fromMs, (dueAtMs) => onNext(lookAtMs(dueAtMs)), ...rest),
    // A reported time may be later than the due time, so it is not passed on as a lower bound.
    async due(limit) {
      const atMs = await nextDueAtMs();
      if (atMs === undefined || atMs > clock.nowMs() + clockLagMs) return [];
      checkedAtMs = clock.nowMs();
      return (await membership.takesOver(subscription)) ? records.due(limit) : [];
    },
  };
}
