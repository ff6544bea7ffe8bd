import type { RuntimeContext } from '../../runtime/context/context.ts';
import { deadLetterPartsOf } from '../../runtime/context/dead-letters.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { shortName } from '../../shared/core/names.ts';
import { isWithinTtl } from '../../shared/dedup/decide.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import {
  isHandledMeanwhile,
  isRecordedAsHandled,
} from '../../shared/failures/dead-letters/decide-handled.ts';
import { readLaterRuns } from '../../shared/failures/dead-letters/later-runs.ts';
import {
  asDelivered,
  type DeadLetterInfo,
  isSubscription,
} from '../../shared/failures/redrive/parse.ts';
import { registrationsOf, runsDuplicates } from '../names/decide-consumers.ts';
import type { FindRuns } from '../redrive/redrive.ts';

/**
 * Finds the dedup records that count the attempts of a dead letter's message. The consumer is that
 * of the stored dead letter, or else that of its subscription.
 * @param keyOf the key of a dead letter that is not stored, under the rule of the given consumer
 */
export function createRunSearch(
  context: RuntimeContext,
  keyOf: (info: DeadLetterInfo, consumer: string) => string,
): FindRuns {
  const hasDatabase = lazy(() => context.storesDeadLetters().catch(() => false));
  const registered = lazy(async () =>
    (await hasDatabase()) ? (await context.registry()).subscriptions : [],
  );
  const openParts = lazy(() => deadLetterPartsOf(context));
  // By default, a consumer is named like its subscription.
  const consumerOf = async (source: string): Promise<string> =>
    isSubscription(source)
      ? (registrationsOf(source, await registered())[0]?.consumer ?? shortName(source))
      : '';

  return async (info, stored) => {
    const { source, sequenceRef, reason, detail, deadLetter, originId } = info;
    const consumer = stored?.consumer || (await consumerOf(source));
    const key = stored && !stored.imported ? stored.key : keyOf(info, consumer);
    if (consumer === '' || key === '')
      return { recordIds: [], isHandled: false, isConflict: false };
    const { round = 0, deadAtMs = deadLetter.publishTimeMs ?? 0 } = stored ?? {};
    const { stream = '', epoch = 0, sequence: seq = 0 } = sequenceRef ?? {};
    const letter = { consumer, key, stream, epoch, seq, round, reason, detail, deadAtMs };
    const recordIds = [dedupIdOf({ consumer, key })];
    if (!(await hasDatabase())) return { recordIds, isHandled: false, isConflict: false };

    const message = asDelivered(deadLetter, source, originId);
    const runs = await readLaterRuns(await openParts(), letter, message);
    const { cursor } = runs;
    const currentRound = cursor?.round ?? 0;
    const isDone =
      runs.run?.record.state === 'done' && isWithinTtl(runs.run) && runs.round === currentRound;
    const deduplicates = !runsDuplicates(await registered(), consumer);
    const isDuplicate = deduplicates && isHandledMeanwhile(runs);
    return {
      isDuplicate,
      // The message runs in the stream's current round, unless it gets no new sequence number.
      recordIds: [dedupIdOf({ consumer, key, round: currentRound }), ...recordIds],
      // In the first round, the consumer recognizes the duplicate itself.
      isHandled: isDuplicate && currentRound > 0,
      isConflict: deduplicates && isDone && !isRecordedAsHandled(runs),
      // A cursor that has expired waits for no sequence number.
      isPassed: !cursor || (epoch === cursor.epoch ? seq <= cursor.last : epoch < cursor.epoch),
    };
  };
}
