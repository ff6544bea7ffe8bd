import { invalid } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { queueFor } from '../../shared/delay/decide.ts';
import { type DelayRecord, hasTask } from '../../shared/delay/ledger.ts';
import type { ReleaseTarget } from '../../shared/delay/tasks.ts';
import { releaseNameOf } from '../../shared/registry/decide.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import type { Config } from './config.ts';

export type ResolvedSettings = ReturnType<typeof resolveSettings>;

type Given = Pick<Config, 'settings' | 'lacksTasksEmulator' | 'isLocal' | 'delays'>;

const distinct = <T>(items: readonly T[], nameOf: (item: T) => string = String): T[] => [
  ...new Map(items.map((item) => [nameOf(item), item])).values(),
];

/**
 * Fills the settings that an operator has not given from the registry; flags and variables win.
 * Commands, `doctor` and the console get it from `await runtime.resolvedSettings()`, which reads
 * the registry each time. Several services may share a project, so some settings are functions of a
 * consumer or a queue; where the answer is ambiguous they throw INVALID_SETTINGS and name the flag
 * or variable.
 *
 * The runtime applies it by itself in `delays.commands()` (queues and release targets) and
 * `streams.commands()` (the dead-letter topic of `skip`).
 */
export function resolveSettings(config: Given, registry: Registry) {
  const { CONSUMER } = config.settings;
  const subscriptionsOf = (consumer: string, subscription?: string) => {
    const all = registry.subscriptions.filter((one) => one.consumer === consumer);
    const named = all.filter(({ name }) => name === shortName(subscription));
    return named.length > 0 ? named : all;
  };
  return {
    registry,
    /** `CONSUMER`, or else all registered consumers. */
    consumers:
      CONSUMER === ''
        ? distinct(registry.subscriptions.map(({ consumer }) => consumer))
        : [CONSUMER],
    /** The registered subscriptions of a consumer; only the one named, if that is among them. */
    subscriptionsOf,
    /** The topic that a consumer has registered for its dead letters. @throws INVALID_SETTINGS */
    deadLetterTopicOf(consumer: string, subscription?: string): string | undefined {
      const topics = distinct(
        subscriptionsOf(consumer, subscription).map(({ deadLetterTopic }) => deadLetterTopic),
      );
      if (topics.length > 1)
        throw invalid(
          `the subscriptions of this consumer have different dead-letter topics (${topics.map((topic) => topic || 'none').join(', ')}): pass --dead-letter-topic, or set DEAD_LETTER_TOPIC`,
        );
      return topics[0] || undefined;
    },
    ...resolveDelays(config, registry),
  };
}

function resolveDelays(
  { settings, lacksTasksEmulator, isLocal, delays: own }: Given,
  registry: Registry,
) {
  const givenQueues = own.namedQueues;
  const givenRelease = settings.RELEASE_URL || settings.RELEASE_SERVICE ? own.release : undefined;
  const servicesOf = (queue: string) =>
    registry.delays.filter((one) => [...one.queues, ...one.drainingQueues].includes(queue));
  const releasesOf = (services: Registry['delays']) =>
    distinct(
      services.map(({ release }) => release),
      releaseNameOf,
    );
  const namesOf = (releases: readonly ReleaseTarget[]) =>
    releases.map(releaseNameOf).sort().join('; ');
  const nameRelease =
    'set RELEASE_SERVICE (default for the default App Engine service), or RELEASE_URL and RELEASE_ACCOUNT';

  /** The release target of a queue's tasks. @throws INVALID_SETTINGS */
  const releaseOf = (queue: string): ReleaseTarget => {
    const registered = releasesOf(servicesOf(queue));
    if (givenRelease) {
      // One variable must not redirect the messages of every service in the project.
      const isOthers =
        registered.length > 0 &&
        !registered.some((one) => releaseNameOf(one) === releaseNameOf(givenRelease));
      if (!isOthers || givenQueues.includes(queue) || releasesOf(registry.delays).length === 1)
        return givenRelease;
      throw invalid(
        `the queue ${queue} belongs to another release service (${namesOf(registered)}): unset RELEASE_SERVICE and RELEASE_URL, or name the queue in TASK_QUEUES`,
      );
    }
    const [only, other] = registered;
    if (other)
      throw invalid(
        `the queue ${queue} is registered with several release services (${namesOf(registered)}): ${nameRelease}`,
      );
    if (registry.isMore)
      throw invalid(
        `the registry is too large to determine which release service the queue ${queue} calls: ${nameRelease}`,
      );
    // The console on an emulator has the defaults of `connect`.
    if (!only && !isLocal)
      throw invalid(
        `no service has registered which release service the tasks of ${queue} call: ${nameRelease}`,
      );
    return only ?? own.release;
  };

  /**
   * The queue for a new task of a delayed message: its own, unless that gets no new tasks.
   * @throws INVALID_SETTINGS
   */
  const queueOf = (entry: Pick<DelayRecord, 'id' | 'queue'>): string => {
    const { queue } = entry;
    if (!hasTask({ queue }))
      return givenQueues.length > 0 && givenRelease ? queueFor(entry, givenQueues) : queue;
    if (givenQueues.length === 0 && lacksTasksEmulator)
      throw invalid(
        `the message waits in the Cloud Tasks queue ${queue}, and the other services are emulators: set CLOUD_TASKS_EMULATOR_HOST`,
      );
    const registered = servicesOf(queue).flatMap(({ queues }) => queues);
    const isKnown =
      registry.queues.includes(queue) || (isLocal && own.hasQueue && own.queues.includes(queue));
    const allowed =
      givenQueues.length > 0
        ? givenQueues
        : registered.length > 0 || !isKnown
          ? registered
          : [queue];
    if (allowed.length === 0)
      throw invalid(
        `the message waits in the Cloud Tasks queue ${queue}, which no service has registered, and TASK_QUEUES is not set: set it to the publisher's value`,
      );
    const chosen = queueFor(entry, allowed);
    if (releaseNameOf(releaseOf(queue)) === releaseNameOf(releaseOf(chosen))) return chosen;
    throw invalid(
      `the message waits in the queue ${queue}, which belongs to a release service other than ${chosen}: unset TASK_QUEUES`,
    );
  };

  return {
    /** The Cloud Tasks queues to check: `TASK_QUEUES`, or else all registered ones. */
    queues: givenQueues.length > 0 || lacksTasksEmulator ? givenQueues : registry.queues,
    releaseOf,
    queueOf,
  };
}
