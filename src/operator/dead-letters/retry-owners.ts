import type { RuntimeContext } from '../../runtime/context/context.ts';
import { lazy, memoized } from '../../shared/core/lazy.ts';
import { hasSink, projectOf, shortName } from '../../shared/core/names.ts';
import { isRunByService, type ServiceKind } from '../../shared/failures/dead-letters/decide.ts';
import type { DeadLetterParts } from '../../shared/failures/dead-letters/parts.ts';
import type { DeadLetterRecord, RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { successorsOf } from '../../shared/fifo/joining/consumers.ts';
import type { RegisteredSubscription, Registry } from '../../shared/registry/registry.ts';
import { registrationsOf } from '../names/decide-consumers.ts';
import { recordedSubscriptions } from '../subscriptions/projects.ts';

/**
 * The registration of a subscription, by its full name: a dead-letter topic may serve several
 * projects. If there are several, the most recently seen is used.
 */
export const registrationOf = (
  { subscriptions }: Pick<Registry, 'subscriptions'>,
  source: string,
): RegisteredSubscription | undefined =>
  projectOf(source) === undefined ? undefined : registrationsOf(source, subscriptions)[0];

/** The parts of a dead letter that decide who retries it. */
export type RetryCandidate = RetryOwner &
  Pick<DeadLetterRecord, 'imported' | 'reason' | 'stream' | 'detail'> & {
    readonly message: { readonly source: string } | null;
  };

/** Finds in the registry who runs the stored retry of a dead letter. Use it for one command. */
export function createRetryOwners(context: RuntimeContext, parts: DeadLetterParts) {
  const { resources } = context;
  const registry = lazy(() => context.registry());

  const subscriptionsOf = memoized((consumer: string) =>
    recordedSubscriptions(context, consumer, parts.storeTimeoutMs),
  );

  const currentSubscription = memoized(
    async (consumer: string, subscription: string, source: string): Promise<string> => {
      const successors = successorsOf(await subscriptionsOf(consumer), source);
      if (successors.length === 0) return subscription;
      for (const name of [source, ...successors.map(({ name }) => name)])
        if (!(await resources.isDeleted(name))) return shortName(name);
      return subscription;
    },
  );

  const serviceOf = async ({
    consumer,
    message,
  }: RetryCandidate): Promise<{ kind: ServiceKind; consumer: string }> => {
    const { subscriptions } = await registry();
    const registered = registrationOf({ subscriptions }, message?.source ?? '');
    // A function runs only the retries of its `SUBSCRIPTION`, although others may push to it.
    const isOfFunction = subscriptions.some(
      (one) => one.consumer === consumer && hasSink(one.service.program),
    );
    if (!registered && isOfFunction) return { kind: 'republished', consumer };
    // Only a service that runs stored retries lists its subscriptions in its consumer's record.
    if (!registered)
      return {
        kind: consumer !== '' && (await subscriptionsOf(consumer)).length > 0 ? 'stopped' : 'other',
        consumer,
      };
    const kind = !registered.storesDeadLetters
      ? 'republished'
      : registered.status === 'down'
        ? 'stopped'
        : 'stores';
    return { kind, consumer: consumer || registered.consumer };
  };

  return {
    serviceOf,
    /** `undefined` if no worker can run a stored retry. */
    async ownerOf(letter: RetryCandidate): Promise<RetryOwner | undefined> {
      const { kind, consumer } =
        letter.consumer === '' && isRunByService(letter, 'other')
          ? { kind: 'other' as const, ...letter }
          : await serviceOf(letter);
      if (!isRunByService(letter, kind)) return undefined;
      const source = letter.message?.source ?? '';
      if (letter.imported && registrationOf(await registry(), source)?.lacksTicks) return undefined;
      return {
        consumer,
        subscription: await currentSubscription(consumer, letter.subscription, source),
      };
    },
  };
}
