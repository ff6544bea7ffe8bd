import { terraformDatabase } from '../../runtime/config/config.ts';
import { grpcCode } from '../../shared/backends/google/grpc.ts';
import { attemptLimitOf } from '../../shared/backends/google/safe-resources.ts';
import { textOf } from '../../shared/core/errors.ts';
import { fullSubscriptionName, fullTopicName } from '../../shared/core/message.ts';
import { isReleaseRecorded } from '../../shared/delay/release-record.ts';
import { type Asking, nameIn, statusOf, told } from './ask.ts';
import {
  decideSubscription,
  decideTopic,
  isLocal,
  lossyDefaultsOf,
  stoppedQueue,
} from './decide.ts';
import { checkedIndexes, soundQueue } from './decide-checked.ts';
import { decideIndexes } from './decide-indexes.ts';
import { decideJobs, wantedJobsOf } from './decide-jobs.ts';
import {
  decideForwarding,
  decideGrants,
  decidePush,
  needsNoGrants,
  type Permission,
} from './decide-live.ts';
import { decidePostgres } from './decide-postgres.ts';
import type { PushRoute } from './decide-routes.ts';
import type { CheckResult, Finding, Index, PostgresLocation, Subscription } from './facts.ts';
import { fixesFor } from './fixes.ts';
import type { Live } from './live-context.ts';
import { readPostgres } from './read-postgres.ts';
import { type Need, readTopic } from './read-pubsub.ts';
import { failed, merged, passed, skipped } from './results.ts';
import { queuesOf } from './terraform-output.ts';

// This file holds the steps of `doctor --live` that change nothing.

const isSound = ({ findings = [] }: CheckResult): boolean => findings.length === 0;

/**
 * Checks database access with a real read; the probes test writes later. Firestore has no
 * `testIamPermissions`, and the project-level call misses a grant on a single database.
 */
export async function checkDatabase(live: Live): Promise<CheckResult> {
  const { place, account, runtime, admin } = live;
  const what = `database ${place.database}`;
  const fault = (why: string, command: string) => failed(what, why, command);
  const database = await told(place, admin.firestore.database);
  if ('value' in database && database.value.type === 'DATASTORE_MODE')
    return fault(
      'it is in Datastore mode, and the toolkit needs Native mode',
      'export FIRESTORE_DATABASE=A-DATABASE-IN-NATIVE-MODE',
    );
  try {
    await (await runtime.store()).ready();
    return passed(what, 'this account may read it');
  } catch (error) {
    if (statusOf(error) !== grpcCode.permissionDenied) throw error;
    const why = `this account may not read it: it lacks roles/datastore.user, or FIRESTORE_DATABASE is wrong (${textOf(error)})`;
    return fault(why, fixesFor(place).grant('datastore.user', account));
  }
}

export const checkPostgres = async (
  { place, runtime }: Live,
  postgres: PostgresLocation,
): Promise<CheckResult> =>
  decidePostgres(await readPostgres(runtime, place), postgres, isLocal(place));

/**
 * Whether Pub/Sub is an emulator that enforces no grants. Only a strict emulator serves
 * `/accounts`.
 */
export async function isPermissiveEmulator(place: Asking): Promise<boolean> {
  const { pubsub } = place.emulators;
  if (pubsub === undefined) return false;
  const isStrict = await told(
    place,
    async () =>
      (await fetch(`http://${pubsub}/accounts`, { signal: AbortSignal.timeout(place.timeoutMs) }))
        .ok,
  );
  return !('value' in isStrict && isStrict.value);
}

export const checkIndexes = (indexes: readonly Index[]): CheckResult => ({
  ...decideIndexes(indexes),
  checked: checkedIndexes({ indexes }),
});

export async function checkPubsubGrants(
  live: Live,
  kind: 'topic' | 'subscription',
  name: string,
  needed: readonly Permission[],
) {
  const { place, pubsub } = live;
  const held = await told(place, async () => {
    const [answers] = await pubsub[kind](name).iam.testPermissions([...needed]);
    return needed.filter((permission) => answers[permission]);
  });
  const resource = (kind === 'topic' ? fullTopicName : fullSubscriptionName)(name, place.projectId);
  return decideGrants(live, `${kind} ${name}`, resource, needed, held);
}

const foundIn = (subscriptions: readonly Subscription[]) =>
  subscriptions.flatMap(({ name, found }) =>
    'value' in found && found.value ? [{ name, found: found.value }] : [],
  );

/** Checks the topics that the service publishes to: the named topics and the dead-letter topics. */
export async function checkTopics(
  live: Live,
  named: readonly string[],
  subscriptions: readonly Subscription[],
): Promise<CheckResult> {
  const { place, pubsub, settings } = live;
  const letters = [
    settings.DEAD_LETTER_TOPIC,
    ...foundIn(subscriptions).map(({ found }) => found.deadLetterTopic),
  ];
  const needs: Need[] = [
    ...named.map((name) => ({ name, need: '--topic names it', isForLetters: false })),
    ...letters.map((name) => ({ name, need: 'dead letters go there', isForLetters: true })),
  ];
  const byName = new Map(
    needs.filter(({ name }) => name !== '').map((need) => [nameIn(need.name, place), need]),
  );
  // The topics that need a publish grant. With DEAD_LETTER_TOPIC, the service sends its dead
  // letters there, and only Pub/Sub itself publishes to the topic of a dead-letter policy.
  const published = [
    ...named,
    ...(settings.DEAD_LETTER_TOPIC ? [settings.DEAD_LETTER_TOPIC] : letters),
  ].map((name) => nameIn(name, place));
  const outcomes = [...byName].map(async ([name, need]) => {
    const exists = decideTopic(await readTopic(pubsub, { ...need, name }, place), place);
    if (!isSound(exists) || !published.includes(name)) return exists;
    return merged([
      exists,
      await checkPubsubGrants(live, 'topic', name, ['pubsub.topics.publish']),
    ]);
  });
  const unnamed =
    named.length === 0
      ? [skipped('topics', 'name the topics that the service publishes to with --topic')]
      : [];
  return merged([...(await Promise.all(outcomes)), ...unnamed]);
}

export async function checkSubscriptions(
  live: Live,
  subscriptions: readonly Subscription[],
): Promise<CheckResult> {
  const { place } = live;
  if (subscriptions.length === 0)
    return skipped('subscriptions', "name the service's subscriptions with --subscription");
  const outcomes = subscriptions.map(async (subscription): Promise<CheckResult> => {
    const exists = decideSubscription(subscription, place, () => []);
    if (!isSound(exists)) return exists;
    const [one] = foundIn([subscription]);
    // Only a pull subscription needs the `consume` permission. If the subscription could not be
    // read, its type is unknown, so check the permission to read it instead.
    const needed: Permission = one ? 'pubsub.subscriptions.consume' : 'pubsub.subscriptions.get';
    const grants = one?.found.push
      ? {}
      : await checkPubsubGrants(live, 'subscription', subscription.name, [needed]);
    const expiry =
      one && !one.found.expires
        ? passed(`subscription ${one.name}`, 'it never expires')
        : lossyDefaultsOf({ subscriptions: [subscription], place });
    return merged([isSound(grants) ? exists : {}, grants, expiry]);
  });
  return merged(await Promise.all(outcomes));
}

export async function checkForwarding(
  live: Live,
  subscriptions: readonly Subscription[],
): Promise<CheckResult> {
  const { place, pubsub, admin } = live;
  const forwarding = foundIn(subscriptions).filter(({ found }) => found.deadLetterTopic !== '');
  if (forwarding.length === 0)
    return skipped('dead-letter grants', 'no subscription that was read has a dead-letter policy');
  if (live.allowsAll) return skipped('dead-letter grants', needsNoGrants);
  const project = place.emulators.pubsub ? { value: [] } : await told(place, admin.projectBindings);
  const policyOf = (kind: 'topic' | 'subscription', name: string) =>
    told(place, async () => (await pubsub[kind](name).iam.getPolicy())[0].bindings ?? []);
  const outcomes = forwarding.map(async ({ name, found }) => {
    const [topic, subscription] = await Promise.all([
      policyOf('topic', found.deadLetterTopic),
      policyOf('subscription', name),
    ]);
    return decideForwarding(place, name, found, { topic, subscription, project });
  });
  return merged(await Promise.all(outcomes));
}

export async function checkPushes(
  live: Live,
  subscriptions: readonly Subscription[],
): Promise<CheckResult> {
  const { place, settings, runtime, admin } = live;
  const pushes = foundIn(subscriptions).flatMap(({ name, found: { push } }) =>
    push ? [{ name, push }] : [],
  );
  if (pushes.length === 0) return skipped('push', 'no subscription that was read pushes');
  const expected = { account: settings.PUSH_ACCOUNT, audience: settings.PUSH_AUDIENCE };
  const outcomes = pushes.map(({ name, push }) => decidePush(place, name, push, expected));
  // A task wakes the service for work that is due later. The task calls as the subscription's push
  // account, so the service must be allowed to act as that account.
  const waking =
    !live.scope.isFunctions && runtime.config.delays.queues.length > 0 && outcomes.every(isSound)
      ? pushes.map(({ push }) => push.account)
      : [];
  const needed = ['iam.serviceAccounts.actAs'] as const;
  const grants = [...new Set(waking)].map(async (email) => {
    const held = await told(place, () => admin.accountPermissions(email, needed));
    return decideGrants(live, `account ${email}`, email, needed, held);
  });
  return merged([...outcomes, ...(await Promise.all(grants))]);
}

export async function checkJobs(
  { place, readJobs }: Live,
  routes: readonly PushRoute[],
): Promise<CheckResult> {
  const wanted = wantedJobsOf(routes);
  if (wanted.length === 0) return skipped('schedules', 'no push service that needs one was found');
  if (!readJobs) return skipped('schedules', 'an emulator has no Cloud Scheduler');
  return decideJobs(place, wanted, await told(place, readJobs));
}

export const noQueues = 'TASK_QUEUES is not set';

export async function checkQueues(live: Live): Promise<CheckResult> {
  const { place, account, runtime, admin } = live;
  const { queues: own } = runtime.config.delays;
  const queues = [...new Set([...own, ...queuesOf(live.functions)])];
  if (queues.length === 0) return skipped('queues', noQueues);
  // The dedup, fifo and route functions never delete a task, so they need no permission for that.
  const needed: readonly Permission[] =
    live.scope.isFunctions && live.scope.keepsKeys
      ? ['cloudtasks.tasks.create']
      : ['cloudtasks.tasks.create', 'cloudtasks.tasks.delete'];
  const settingsOf = (queue: string, response: unknown): CheckResult => {
    const state = String(Object(response)[0]?.state).toLowerCase();
    const maxAttempts = attemptLimitOf(response);
    const findings: Finding[] = [
      ...(state === 'running' ? [] : [stoppedQueue(queue, state, place)]),
      ...((maxAttempts &&
        lossyDefaultsOf({ subscriptions: [], attemptLimits: [{ queue, maxAttempts }], place })
          .findings) ||
        []),
    ];
    return findings.length > 0 ? { findings } : { checked: [soundQueue(queue)] };
  };
  const outcomes = queues.map(async (queue): Promise<CheckResult> => {
    const what = `queue ${queue}`;
    const read = await told(place, () => runtime.tasks.getQueue(queue), [
      [grpcCode.notFound, 'missing'],
    ]);
    if ('value' in read && read.value === 'missing')
      return { findings: [stoppedQueue(queue, 'missing', place)] };
    // This account needs no grant on the queue of another function.
    const grants = !own.includes(queue)
      ? {}
      : decideGrants(
          live,
          what,
          queue,
          needed,
          await told(place, () => admin.queuePermissions(queue, needed)),
        );
    if ('value' in read) return merged([settingsOf(queue, read.value), grants]);
    const command = fixesFor(place).grant('cloudtasks.viewer', account, queue);
    return merged([grants, skipped(`state and attempts of ${what}`, read.unchecked, command)]);
  });
  return merged(await Promise.all(outcomes));
}

/**
 * Checks that the service that publishes due messages (the release service) reads this database. On
 * App Engine, that service records itself in the database that it reads. Elsewhere, only the
 * delayed test message can show which database it reads.
 */
export async function checkReleaseDatabase({ place, scope, runtime }: Live): Promise<CheckResult> {
  const what = 'release database';
  if (scope.without.release) return skipped(what, scope.without.release);
  const { queues, release } = runtime.config.delays;
  const [queue] = queues;
  if (queue === undefined) return skipped(what, noQueues);
  const unknown = skipped(
    what,
    'the release service has left no record; the delay probe shows whether it reads this database',
  );
  if ('url' in release) return unknown;
  const address = { queue, service: release.service ?? '' };
  if (await isReleaseRecorded((await runtime.store()).releases, address))
    return passed(
      what,
      `it reads ${place.postgres ? `the schema ${place.postgres.schema}` : place.database}`,
    );
  if (place.postgres) return unknown;
  const elsewhere = await told(place, async () =>
    runtime.readTerraformStore?.(({ releases }) => isReleaseRecorded(releases, address)),
  );
  if (!('value' in elsewhere && elsewhere.value)) return unknown;
  const why = `the release service reads the database ${terraformDatabase} and FIRESTORE_DATABASE is ${place.database}, so no delayed message is published`;
  return failed(what, why, `export FIRESTORE_DATABASE=${terraformDatabase}`);
}
