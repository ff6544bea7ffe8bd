import { gcloudIn } from '../../shared/core/gcloud.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { told } from './ask.ts';
import { type PushRoute, routeOf } from './decide-routes.ts';
import type { Unchecked } from './facts.ts';
import { type Live, memberOf } from './live-context.ts';
import { readSubscription } from './read-pubsub.ts';

export type Routes = Awaited<ReturnType<typeof readRoutes>>;

/** Finds out what is behind the endpoint of each push subscription. */
export async function readRoutes(live: Live, names: readonly string[]) {
  const { place, settings, scope, functions, runtime, pubsub } = live;
  const subscriptions = await Promise.all(
    [...new Set(names)].map((name) => readSubscription(pubsub, name, place)),
  );
  const registry =
    scope.without.database || names.length === 0 ? undefined : await told(place, runtime.registry);
  const registered = registry && 'value' in registry ? registry.value.subscriptions : [];
  // Whether delayed messages are published by a service that Cloud Tasks calls. Only the variables
  // of the delay function, or of a service that shares its queues, can show that.
  const hasRelease =
    settings.DELAY_MODE === 'handler' &&
    settings.TASK_QUEUES !== '' &&
    !(scope.isFunctions && scope.keepsKeys);
  const read = subscriptions.flatMap<PushRoute | Unchecked>(({ name, found }) => {
    const what = `push URL of ${name}`;
    if ('unchecked' in found) {
      const resource = fullSubscriptionName(name, place.projectId);
      const command = gcloudIn(place.projectId).grant('pubsub.viewer', memberOf(live), resource);
      return { what, why: `the subscription cannot be read: ${found.unchecked}`, command };
    }
    if (!found.value?.push) return [];
    const own = functions.find(({ subscription }) => shortName(subscription) === shortName(name));
    const route = routeOf({
      name,
      push: found.value.push,
      registered,
      deployed: own?.kind,
      hasRelease: own ? own.variables.DELAY_MODE === 'handler' : hasRelease,
    });
    return typeof route === 'string' ? { what, why: route } : route;
  });
  return {
    routes: read.filter((one) => 'kind' in one),
    /** The subscriptions that push, or may push, and get no probe. */
    notChecked: read.filter((one) => 'why' in one),
  };
}
