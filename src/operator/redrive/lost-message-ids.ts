import type { RuntimeContext } from '../../runtime/context/context.ts';
import { textOf } from '../../shared/core/errors.ts';
import { lazy, memoized } from '../../shared/core/lazy.ts';
import type { FirstPublication } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { warnOnce } from '../../shared/core/warn-once.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';
import { registrationsOf } from '../names/decide-consumers.ts';
import { hasOwnKey, publicationInRecords } from './decide-publication.ts';

/** The most records of failed messages that one command reads. */
const maxFailedRuns = 1_000;

/**
 * Pub/Sub's dead-letter policy forwards a message under a new id. The returned function finds the
 * original id in the dedup record of the consumer that gave the message up. It never rejects.
 */
export function createPublicationSearch(context: RuntimeContext) {
  const registry = lazy(() => context.registry());
  const queries = lazy(async () => (await context.store()).inspect.begin());
  const failedRuns = lazy(async () => (await (await queries()).failedRuns(maxFailedRuns)).rows);

  const failedRecordsOf = memoized(async (source: string) => {
    if (!(await context.storesDeadLetters())) return { isAlone: false, records: [] };
    const { subscriptions } = await registry();
    const all = registrationsOf(source, subscriptions);
    const [own] = all;
    const isAlone = !subscriptions.some(
      ({ name, topic }) => name !== shortName(source) && (!own?.topic || topic === own.topic),
    );
    const runs = (await failedRuns()).filter(
      ({ consumer, key }) =>
        all.some((one) => one.consumer === consumer) || key.startsWith(`${source}/`),
    );
    const stored = await (await queries()).records(runs.map(dedupIdOf));
    return { isAlone, records: stored.flatMap((one) => one?.record ?? []) };
  });

  return async (info: DeadLetterInfo): Promise<FirstPublication | undefined> => {
    const { isAlone, records } = await failedRecordsOf(info.source).catch((error: unknown) => {
      context.log.debug({ reason: textOf(error) }, 'the records of failed messages were not read');
      return { isAlone: false, records: [] };
    });
    const found = publicationInRecords(info, records);
    if (!found && !isAlone && !hasOwnKey(info))
      warnOnce(
        context.log,
        'other subscribers of the topic may handle some messages again, because those messages have no ptk-key and their original ids are not known',
        { subscription: shortName(info.source) },
      );
    return found;
  };
}
