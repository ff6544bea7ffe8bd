import type { RunningSubscription } from '../../runtime/consume/subscription.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import { deadLetterPartsOf } from '../../runtime/context/dead-letters.ts';
import { lazy, memoized } from '../../shared/core/lazy.ts';
import { shortName } from '../../shared/core/names.ts';
import { keyOfSetting } from '../../shared/dedup/keys/keys.ts';
import type { DeadLetterParts } from '../../shared/failures/dead-letters/parts.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { acceptNew } from '../redrive/redrive.ts';
import {
  createDeadLetterCommands,
  type DeadLetterAction,
  type DeadLetterCommandWork,
  type Retrier,
} from './commands.ts';
import { createRepublish } from './republish.ts';
import { createRetryOwners } from './retry-owners.ts';
import { redrivePartsOf } from './run-redrive.ts';

/**
 * Opens the commands for stored dead letters. A retry starts at once if one of `subscriptions` owns
 * it.
 */
export const deadLetterCommandsOf = (
  context: RuntimeContext,
  subscriptions: ReadonlySet<RunningSubscription>,
) =>
  lazy(async () => {
    const { streams, inspect, relayLeases: marks } = await context.store();
    const onRequested = (owner: RetryOwner) =>
      [...subscriptions]
        .find(
          ({ name, consumer }) =>
            consumer === owner.consumer && shortName(name) === owner.subscription,
        )
        ?.offerRetry?.();
    const republish = createRepublish({ ...context, streams }, context.config.delays.finalTopic);
    const parts = await deadLetterPartsOf(context);
    const newRetrier = () => createRetrier(context, parts);
    const commands = createDeadLetterCommands({
      ...parts,
      inspect,
      marks,
      republish,
      newRetrier,
      onRequested,
    });
    const work = async (verb: DeadLetterAction, given: DeadLetterCommandWork): Promise<number> => {
      const count = await commands.work(verb, given);
      // An earlier call may have stored a retry and ended before its wake-up. This call no longer
      // finds that dead letter.
      // Protection: a retried dead letter gets a wake-up.
      if (verb === 'retry')
        await Promise.all([...subscriptions].map((subscription) => subscription.checkRetries?.()));
      return count;
    };
    return { ...commands, work };
  });

function createRetrier(context: RuntimeContext, parts: DeadLetterParts): Retrier {
  const { broker } = context;
  const { ownerOf, serviceOf } = createRetryOwners(context, parts);

  const topicOf = async (source: string): Promise<string> => {
    const [{ topic }] = await broker.subscription(source).getMetadata();
    if (!topic?.startsWith('projects/')) throw new Error(`the topic of ${source} was deleted`);
    return topic;
  };

  const accepting = memoized(async (consumer: string) => {
    const { CONSUMER, DEDUP_KEY } = context.config.settings;
    const redriving = await redrivePartsOf(context, consumer || CONSUMER, keyOfSetting(DEDUP_KEY));
    return acceptNew({ ...redriving, deadLetters: { topicOf }, as: 'accept-new', dryRun: false });
  });

  return {
    ownerOf,
    async redrive(info, letter) {
      const outcome = await (await accepting((await serviceOf(letter)).consumer))({
        info,
        pull: 0,
        letter,
      });
      return outcome.kind === 'left' ? outcome.why : undefined;
    },
  };
}
