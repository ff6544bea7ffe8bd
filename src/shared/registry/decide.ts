import type {
  DelayRegistration,
  Registration,
  ServiceFacts,
  SubscriptionRegistration,
} from '../backends/store/services.ts';
import { hash } from '../core/message.ts';
import {
  accountName,
  queueName,
  releaseServiceName,
  releaseUrl,
  topicName,
} from '../core/names.ts';
import type { Stored } from '../core/ports.ts';
import { isReadable } from '../core/records.ts';
import type { ReleaseTarget } from '../delay/tasks.ts';

/** A registration is written again once it is this old, by whichever instance notices first. */
export const renewEveryMs = 300_000;
/** A service that pulls has missed two renewals by then. */
export const silentAfterMs = 3 * renewEveryMs;

const dayMs = 86_400_000;

/**
 * A subscription's service may be down for any length of time, and must still be reported, so its
 * record stays until `consumer remove`. Any other role may be idle for weeks: a long delay calls its
 * release service every 18 days.
 */
export const registrationRetentionMs = ({ subscription }: Registration): number =>
  (subscription ? 36_500 : 30) * dayMs;

/**
 * A release target as a string, equal for two targets exactly if their tasks call the same release.
 */
export const releaseNameOf = (release: ReleaseTarget): string =>
  'url' in release
    ? `${release.url} as ${release.account}`
    : `App Engine service ${release.service || 'default'}`;

/**
 * The key of a registration (**wire**). A new deployment replaces the record of its subscription,
 * and those under its service's name. A service without a name is known by its settings alone, so
 * that two such services never overwrite each other.
 */
export function registrationKeyOf({ service, subscription, delays }: Registration): string {
  if (subscription)
    return hash(JSON.stringify(['subscription', subscription.consumer, subscription.name]));
  const settings = delays
    ? [delays.queues, releaseNameOf(delays.release)]
    : [service.queues, service.deadLetterTopic];
  return hash(
    JSON.stringify([delays ? 'delays' : 'publisher', service.program, service.name || settings]),
  );
}

/**
 * The records of a process's pull subscriptions. The first carries the group's id (**wire**), so
 * an instance with the same subscriptions needs to read only that one.
 */
export function renewalGroupOf(keys: readonly string[]) {
  const sorted = keys.toSorted();
  return { firstKey: sorted[0] ?? '', id: keys.length > 1 ? hash(JSON.stringify(sorted)) : '' };
}

/**
 * How long a process waits before it checks a registration again; 0 to write it now. Differing
 * content is corrected only on the first check, so two revisions that run side by side do not keep
 * overwriting each other.
 */
export function renewalWaitMs(
  stored: Stored<unknown> | undefined,
  own: Registration,
  isFirstLook: boolean,
): number {
  if (!stored) return 0;
  if (!isReadable(Object(stored.record))) return renewEveryMs;
  if (
    isFirstLook &&
    JSON.stringify(registrationIn(stored.record)) !== JSON.stringify(registrationIn(own))
  )
    return 0;
  const ageMs = stored.nowMs - stored.writtenAtMs;
  return ageMs < 0 ? renewEveryMs : Math.max(renewEveryMs - ageMs, 0);
}

/** Reads one member; `undefined` if it is invalid. */
type Read<T> = (value: unknown) => T | undefined;

const printable = /^[^\p{C}\p{Zl}\p{Zp}]{0,2048}$/u;

const matching =
  (pattern: RegExp): Read<string> =>
  (value) =>
    typeof value === 'string' && printable.test(value) && pattern.test(value) ? value : undefined;
const orEmpty =
  (read: Read<string>): Read<string> =>
  (value) =>
    value === '' ? '' : read(value);
const orNull =
  <T>(read: Read<T>): Read<T | null> =>
  (value) =>
    value === null || value === undefined ? null : read(value);
const listOf =
  (read: Read<string>): Read<readonly string[]> =>
  (value) =>
    Array.isArray(value) && value.every((item) => read(item) !== undefined) ? value : undefined;
/** Members that a later version has added are left out. */
const objectOf =
  <T>(members: { readonly [Name in keyof T]-?: Read<T[Name]> }): Read<T> =>
  (value) => {
    const entries = Object.entries<Read<unknown>>(members).map(
      ([name, read]) => [name, read(Object(value)[name])] as const,
    );
    return entries.every(([, member]) => member !== undefined)
      ? (Object.fromEntries(entries) as T)
      : undefined;
  };

/** Only used for display, so an invalid label does not invalidate the record. */
const label: Read<string> = (value) => matching(/^.{0,200}$/)(value) ?? '';
const topic = orEmpty(matching(topicName));
const queues = listOf(matching(queueName));

const releaseAtUrl = objectOf<{ url: string; account: string }>({
  url: matching(releaseUrl),
  account: matching(accountName),
});
const releaseOnAppEngine = objectOf<{ service: string }>({ service: matching(releaseServiceName) });

const readRegistration = objectOf<Registration>({
  service: objectOf<ServiceFacts>({
    program: label,
    name: label,
    revision: label,
    version: label,
    project: matching(/^[^\s/,]+$/),
    queues,
    deadLetterTopic: topic,
  }),
  subscription: orNull(
    objectOf<SubscriptionRegistration>({
      // A consumer name is an arbitrary user string, like a stream name.
      consumer: (value) =>
        typeof value === 'string' && value !== '' && value.length <= 1_500 && value.isWellFormed()
          ? value
          : undefined,
      name: matching(/^[\w.~+%-]{0,255}$/),
      // A subscription outlives its topic, and then has the topic `_deleted-topic_`.
      topic: (value) => topic(value) ?? '',
      delivery: (value) => (value === 'pull' || value === 'push' ? value : undefined),
      policyTopic: topic,
      gapTimeoutMs: orNull((value) =>
        typeof value === 'number' && Number.isFinite(value) && value >= 0 ? value : undefined,
      ),
      startAt: (value) =>
        Number.isSafeInteger(value) && Number(value) >= 1 ? Number(value) : null,
      keys: (value) =>
        value === 'database' || value === 'two-tier' || value === 'redis' ? value : 'custom',
      storesDeadLetters: (value) => value === true,
    }),
  ),
  delays: orNull(
    objectOf<DelayRegistration>({
      queues,
      drainingQueues: queues,
      release: (value) =>
        'url' in Object(value) ? releaseAtUrl(value) : releaseOnAppEngine(value),
    }),
  ),
});

/**
 * What a stored record registers; `undefined` if it has a later format, or a value that no variable
 * or option could have.
 */
export const registrationIn = (record: unknown): Registration | undefined =>
  isReadable(Object(record)) ? readRegistration(record) : undefined;

/** The other consumers that have run a subscription since this one last did. */
export function formerConsumersOf(
  registered: readonly (SubscriptionRegistration & {
    readonly lastSeenAtMs: number;
    readonly service: ServiceFacts;
  })[],
  own: { readonly consumer: string; readonly subscription: string },
  project: string,
): string[] {
  const all = registered.filter(
    ({ name, service }) => name === own.subscription && service.project === project,
  );
  const ownMs = all.find(({ consumer }) => consumer === own.consumer)?.lastSeenAtMs ?? 0;
  return all.filter(({ lastSeenAtMs }) => lastSeenAtMs > ownMs).map(({ consumer }) => consumer);
}
