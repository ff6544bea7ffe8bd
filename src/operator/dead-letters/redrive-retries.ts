import type { RuntimeContext } from '../../runtime/context/context.ts';
import { deadLetterPartsOf } from '../../runtime/context/dead-letters.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { shortName } from '../../shared/core/names.ts';
import { isReadable } from '../../shared/core/records.ts';
import { loadMessage } from '../../shared/failures/dead-letters/messages.ts';
import type { ListedDeadLetter, RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';
import { runsDuplicates } from '../names/decide-consumers.ts';
import type { FindRuns, PlanRetry, RedriveOutcome } from '../redrive/redrive.ts';
import { createErasureCheck } from './erased.ts';
import { originOf, storeImported } from './import.ts';
import { findRecord, findUnmarked, type MergedLetters } from './redriven.ts';
import { createRetryOwners, type RetryCandidate, registrationOf } from './retry-owners.ts';

type Request = {
  readonly stored: MergedLetters;
  readonly findRuns: FindRuns;
  /** The full name of the dead-letter topic; empty if it is not known. */
  readonly topic: string;
  /** The copy stays on the subscription until the retry has succeeded. */
  readonly keepsCopy: boolean;
  readonly dryRun: boolean;
};

const notSent = (why: string) => async (): Promise<RedriveOutcome> => ({
  kind: 'settled',
  note: `but not sent: ${why}`,
});
const leaving = (why: string) => async (): Promise<RedriveOutcome> => ({ kind: 'left', why });
const handled = notSent('it has been handled or erased');
const requested = notSent('its retry has been requested');

/**
 * A redrive as an import and a stored retry, which only the dead letter's own subscription runs.
 * Every call throws STORE_UNAVAILABLE.
 */
export async function createRetryPlanner(
  context: RuntimeContext,
  { stored, findRuns, topic, keepsCopy, dryRun }: Request,
): Promise<PlanRetry> {
  const [parts, registry] = await Promise.all([deadLetterPartsOf(context), context.registry()]);
  const owners = createRetryOwners(context, parts);
  const isErased = createErasureCheck(parts, (await context.store()).relayLeases);
  const isDeleted = memoized((source: string) => context.resources.isDeleted(source));
  const rules = {
    topic,
    keepMs: context.config.deadLetters.keepMs,
    consumerOf: (source: string) => registrationOf(registry, source)?.consumer ?? '',
    runsDuplicates: (consumer: string) => runsDuplicates(registry.subscriptions, consumer),
  };

  const ownerOf = async (letter: RetryCandidate): Promise<RetryOwner | undefined> => {
    if (letter.consumer === '') return undefined;
    const source = letter.message?.source ?? '';
    if (registrationOf(registry, source)?.lacksTicks) return undefined;
    const owner = await owners.ownerOf(letter);
    // A retry would wait for a subscription that is gone and has no successor.
    return owner?.subscription === shortName(source) && (await isDeleted(source))
      ? undefined
      : owner;
  };

  /** A dead letter may have several copies. */
  const requestedIds = new Set<string>();
  const retrying =
    (owner: RetryOwner, found?: ListedDeadLetter) => async (): Promise<RedriveOutcome> => {
      if (found && requestedIds.has(found.id)) return requested();
      const why = found && !dryRun ? await stored.retry(found, owner, topic) : undefined;
      if (why !== undefined) return { kind: 'left', why };
      if (found) requestedIds.add(found.id);
      return { kind: 'run', retryIn: owner.subscription, keepsCopy };
    };

  const planStored = async (info: DeadLetterInfo, found: ListedDeadLetter) => {
    const { record } = found;
    if (!isReadable(record)) return leaving('a newer version wrote its record');
    if (record.state !== 'dead') return record.state === 'closed' ? handled : requested;
    const owner = await ownerOf(record);
    // The copy may have the only body that is left.
    if (!owner || !record.message || !(await loadMessage(parts.payloads, record.message)).isWhole)
      return undefined;
    stored.note(info, found);
    return retrying(owner, found);
  };

  return async (info) => {
    const { reason, source, sequenceRef, deadLetter } = info;
    if (reason === 'unknown') return undefined;
    const found =
      stored.letterOf(info) ??
      (await findUnmarked(parts, info)) ??
      (await findUnmarked(parts, info, 'retrying'));
    // Pub/Sub's policy has forwarded a message that its stream waits for, or a duplicate.
    if (reason === 'deliveries' && sequenceRef) {
      const { isPassed, isDuplicate } = await findRuns(info, found?.record);
      if (!isPassed) return undefined;
      if (isDuplicate && !found) return handled;
    }
    if (found) return planStored(info, found);
    const owner = await ownerOf({ ...originOf(info, rules.consumerOf), message: { source } });
    if (!owner || dryRun) return owner && retrying(owner);
    await storeImported(parts, rules, info, isErased);
    const imported = await findRecord(parts, deadLetter);
    return imported ? planStored(info, imported) : leaving('it could not be stored');
  };
}
