import type { Operator } from '../operator/operator.ts';
import { notWokenText } from '../operator/streams/blocked-streams.ts';
import { ToolkitError } from '../shared/core/errors.ts';
import type { Log } from '../shared/core/ports.ts';

/** `streams.resumeAll`. @throws INVALID_SETTINGS, STORE_UNAVAILABLE */
export async function resumeAll(
  { streams }: Operator,
  log: Log,
  { consumer, own }: Awaited<ReturnType<Operator['names']['target']>>,
  cause: string | undefined,
): Promise<number> {
  const plan = await streams.plan('resume', { consumer, cause });
  let firstFailure = '';
  const { changed, failed, held, pending, notWoken } = await streams.run(plan, {
    own,
    onResult({ stream }, result) {
      if (result.kind === 'failed') firstFailure ||= `stream ${stream}: ${result.why}`;
    },
  });
  const notResumed = (count: number, reason: string, id?: string) =>
    log.warn({ consumer, streams: count, reason, cause: id }, 'blocked streams not resumed');
  for (const { count, why, cause } of plan.excluded) notResumed(count, why, cause.id);
  if (held > 0) notResumed(held, 'a worker or another command holds them');
  if (notWoken) log.warn({ consumer, reason: notWokenText(notWoken) }, 'left to the next sweep');
  if (failed + pending > 0)
    throw new ToolkitError(
      'STORE_UNAVAILABLE',
      `${changed} of ${plan.streams.length} streams were resumed, and the call is safe to repeat; the first failure was in ${firstFailure}`,
    );
  return changed;
}
