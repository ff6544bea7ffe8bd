import type { RunningSubscription } from '../../runtime/consume/subscription.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { warnOnce } from '../../shared/core/warn-once.ts';
import type { NameKind } from '../names/decide-consumers.ts';
import { resolveName } from '../names/resolve-name.ts';
import { checkProject } from './projects.ts';

/**
 * Takes the consumer that runs in this process, and otherwise the latest.
 * @returns `isKnown` is false if nothing is registered under the name, which is then taken as a
 * consumer's. `own` is the subscription, if this process handles it
 * @throws INVALID_SETTINGS for the full name of a subscription that uses another database;
 * STORE_UNAVAILABLE
 */
export async function findTarget(
  context: RuntimeContext,
  subscriptions: Iterable<RunningSubscription>,
  name: string,
  kind: NameKind,
) {
  const [running, short] = [[...subscriptions], shortName(name)];
  const exact = running.find(
    (one) => fullSubscriptionName(one.name, context.config.projectId) === name,
  );
  if (exact) return { consumer: exact.consumer, isKnown: true, own: exact };
  const { warning, consumer } = await checkProject(context, running, name);
  if (warning) warnOnce(context.log, warning);
  if (consumer !== undefined) return { consumer, isKnown: true, own: undefined };
  const own = running.find((one) => shortName(one.name) === short);
  const [latest] = own ? [own.consumer] : await resolveName(context, short, kind);
  return { consumer: latest ?? short, isKnown: latest !== undefined, own };
}
