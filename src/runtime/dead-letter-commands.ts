import { invalid } from '../shared/core/errors.ts';
import { lazy } from '../shared/core/lazy.ts';
import { createDeadLetterCommands } from '../shared/dead-letters/commands.ts';
import { createRepublish } from '../shared/dead-letters/republish.ts';
import type { RetryOwner } from '../shared/dead-letters/store.ts';
import type { Context } from './context.ts';
import { deadLetterPartsOf } from './dead-letters.ts';
import { shortName } from './resources.ts';
import type { RunningSubscription } from './subscribe.ts';

/** Opens the commands for stored dead letters. A retry starts at once if one of `subscriptions` owns it. @throws INVALID_SETTINGS */
export const deadLetterCommandsOf = <Transaction>(context: Context<Transaction>, subscriptions: ReadonlySet<RunningSubscription>) =>
  lazy(async () => {
    const { config, publisher, system, log } = context;
    if (!config.deadLetters.records)
      throw invalid("dead letters are stored only if the keys are in the database: give connect store: 'two-tier', or use deadLetterTopic");
    const { streams } = await context.store();
    const onRequested = (owner: RetryOwner, id: string) =>
      [...subscriptions]
        .find(({ name, consumer }) => consumer === owner.consumer && shortName(name) === owner.subscription)
        ?.offerRetry(id);
    const republish = createRepublish({ streams, publisher, system, log }, config.delays.finalTopic);
    return createDeadLetterCommands({ ...(await deadLetterPartsOf(context)), republish, onRequested });
  });
