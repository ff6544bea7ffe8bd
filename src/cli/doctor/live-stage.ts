import type { RuntimeDependencies } from '../../runtime/open.ts';
import { grpcCode } from '../../shared/backends/google/grpc.ts';
import { ordering, safeRetries } from '../../shared/backends/google/safe-resources.ts';
import type { ProbeRun } from '../../shared/backends/store/probes.ts';
import { textOf } from '../../shared/core/errors.ts';
import { fullTopicName, hash } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { system } from '../../shared/core/time.ts';
import { nameIn, statusOf } from './ask.ts';
import { decideTopic } from './decide.ts';
import { decideProbeTopic } from './decide-live.ts';
import type { CheckResult } from './facts.ts';
import { fixesFor } from './fixes.ts';
import { checkPubsubGrants } from './live-checks.ts';
import { cleanUp, purge, removeRouteProbes } from './live-cleanup.ts';
import type { Live } from './live-context.ts';
import { createLock } from './live-lock.ts';
import { namesOf } from './live-names.ts';
import { createProbes } from './live-probes.ts';
import { createRouteProbes } from './live-routes.ts';
import type { Until } from './live-steps.ts';
import { readSubscription, readTopic } from './read-pubsub.ts';
import { failed, merged, passed, skipped, warningFinding } from './results.ts';

/** The shortest expiry that Pub/Sub allows is a day. */
const temporarySubscription = {
  ...safeRetries(1).fields,
  ...ordering.fields,
  expirationPolicy: { ttl: { seconds: 86_400 } },
  messageRetentionDuration: { seconds: 600 },
};

/**
 * Prepares the topic, the subscription and the lock for the test messages of `doctor --live`, and
 * removes everything afterwards.
 */
export async function createStage(
  live: Live,
  clients: Pick<RuntimeDependencies, 'authClient'>,
  onLost: () => void,
) {
  const { place, settings, account, runtime, pubsub } = live;
  const { probes: store } = await runtime.uncheckedStore();
  const { needsNoTask } = runtime.config.delays;
  const fixes = fixesFor(place);
  const name = `ptk-doctor-${hash(system.randomId()).slice(0, 12)}`;
  const parent = `projects/${place.projectId}/locations/local`;
  const topic = nameIn(settings.PROBE_TOPIC, place) || namesOf({ name }).topic;
  const run: ProbeRun = {
    name,
    topic: fullTopicName(topic, place.projectId),
    startedMs: system.clock.nowMs(),
    hasOwnTopic: settings.PROBE_TOPIC === '',
    ownQueue:
      place.emulators.tasks &&
      settings.TASK_QUEUES === '' &&
      !needsNoTask &&
      !live.scope.without.release
        ? `${parent}/queues/${name}`
        : '',
  };
  const subscription = shortName(topic);
  const lock = createLock(store, run, onLost);
  const routes = createRouteProbes(live, name, (routeResources) =>
    lock.update({ ...run, routeResources }),
  );
  const probes = createProbes(live, run, topic, clients, routes);
  /**
   * The resources to delete. A resource whose creation was denied is left out, because its deletion
   * would be denied too.
   */
  let toClean = { ...run, hasOwnTopic: false, ownQueue: '' };
  let isPulling = false;
  let creating: Promise<unknown> = Promise.resolve();

  const checkProbeTopic = async (): Promise<CheckResult> => {
    const found = await readTopic(
      pubsub,
      { name: topic, need: 'PROBE_TOPIC names it', isForLetters: false },
      place,
    );
    const { subscriptions } = found;
    if ('unchecked' in subscriptions) {
      const why = `it cannot be read, so probes might reach other subscriptions; reading it requires roles/pubsub.viewer (${subscriptions.unchecked})`;
      const command = fixes.grant('pubsub.viewer', account, fullTopicName(topic, place.projectId));
      return failed(`probe topic ${topic}`, why, command);
    }
    if (!subscriptions.value) return decideTopic(found, place);
    const read = await readSubscription(pubsub, subscription, place);
    const grants = merged([
      await checkPubsubGrants(live, 'topic', topic, ['pubsub.topics.publish']),
      await checkPubsubGrants(live, 'subscription', subscription, [
        'pubsub.subscriptions.consume',
        'pubsub.subscriptions.get',
      ]),
    ]);
    const isMissing = !subscriptions.value.includes(subscription) && 'unchecked' in read.found;
    const fault = decideProbeTopic(
      place,
      topic,
      subscriptions.value,
      isMissing ? { ...read, found: { value: undefined } } : read,
    );
    return {
      findings:
        fault && (isMissing || 'value' in read.found || grants.findings.length === 0)
          ? [fault]
          : grants.findings,
    };
  };

  const createTemporary = async (): Promise<CheckResult> => {
    if (run.ownQueue !== '') {
      toClean = { ...toClean, ownQueue: run.ownQueue };
      await runtime.tasks.createQueue(parent, run.ownQueue).catch((error: unknown) => {
        if (statusOf(error) !== grpcCode.permissionDenied) throw error;
        toClean = { ...toClean, ownQueue: '' };
      });
    }
    if (!run.hasOwnTopic) return {};
    try {
      toClean = { ...toClean, hasOwnTopic: true };
      await pubsub.createTopic(topic);
    } catch (error) {
      if (statusOf(error) !== grpcCode.permissionDenied) throw error;
      toClean = { ...toClean, hasOwnTopic: false };
      const why =
        'PROBE_TOPIC is not set, and a temporary topic requires roles/pubsub.editor. Create one, and let this account publish, subscribe and view it';
      const command = [
        fixes.createTopic('ptk-probe'),
        fixes.createSubscription('ptk-probe', 'ptk-probe'),
        'export PROBE_TOPIC=ptk-probe',
      ].join(' && ');
      return failed('probe topic', why, command);
    }
    await pubsub.createSubscription(topic, subscription, temporarySubscription);
    return {};
  };

  return {
    probes,
    routes,
    /** Whether delayed test messages can be sent: a queue exists, or they need none. */
    hasQueue: () => needsNoTask || settings.TASK_QUEUES !== '' || toClean.ownQueue !== '',

    async setUp(until: Until): Promise<CheckResult> {
      const given = run.hasOwnTopic ? {} : await checkProbeTopic();
      if (given.findings?.length) return given;
      await until('another doctor --live is still running', lock.tryTake);
      const temporary = createTemporary();
      creating = temporary.catch(() => {});
      const created = await temporary;
      if (created.findings) return created;
      await until('the subscription is not ready', () => true);
      isPulling = true;
      if (!run.hasOwnTopic) await purge(live, topic);
      await probes.subscribe();
      const kind = run.hasOwnTopic ? 'the temporary topic ' : '';
      return passed('probe setup', `the database accepts writes; probes go to ${kind}${topic}`);
    },

    async cleanUp(): Promise<CheckResult> {
      const [routeResources] = await Promise.all([routes.close(), probes.close(), creating]);
      toClean = { ...toClean, routeResources };
      const runs = await lock.runs();
      // A deployment without a database has no lock that lists this run, so delete its tasks
      // directly.
      if (runs.length === 0 && routeResources.length > 0) {
        await removeRouteProbes(live, routeResources);
        return passed('cleanup', 'the tasks are removed');
      }
      if (runs.length === 0) return skipped('cleanup', 'this run has nothing to remove');
      const left: ProbeRun[] = [];
      const outcomes = runs.map(async (listed): Promise<CheckResult> => {
        const one = listed.name === name ? toClean : listed;
        const what = `leftovers of ${one.name}`;
        try {
          if (await cleanUp(live, store, one)) return {};
          left.push(one);
          return skipped(
            what,
            'its delayed message is cancelled, and stays while the release service may be working on it; a later run removes it',
          );
        } catch (error) {
          left.push(one);
          const why = `they could not be removed, and the next run tries again: ${textOf(error)}`;
          const command = 'npx pubsub-toolkit doctor --live';
          return one === toClean
            ? { findings: [warningFinding(what, why, command)] }
            : skipped(what, why);
        }
      });
      const outcome = merged(await Promise.all(outcomes));
      try {
        if (isPulling && !run.hasOwnTopic) await purge(live, topic);
      } finally {
        await lock.release(left);
      }
      const earlier = runs.length > 1 ? `, also those of ${runs.length - 1} earlier run(s)` : '';
      const found = `${place.postgres ? 'rows' : 'documents'}, tasks and messages are removed${earlier}`;
      return { ...outcome, checked: left.length > 0 ? [] : [{ what: 'cleanup', found }] };
    },
  };
}
