import type { RunningSubscription } from '../../runtime/consume/subscription.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import { invalid } from '../../shared/core/errors.ts';
import { encodeName, fullSubscriptionName } from '../../shared/core/message.ts';
import { projectOf, shortName } from '../../shared/core/names.ts';
import { isReadable, settledGet } from '../../shared/core/records.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { registrationsOf } from '../names/decide-consumers.ts';
import { compareProjects, unverifiedProjectText } from './decide-projects.ts';
import type { ReadRetention } from './standing.ts';

// Registrations, directives and stored work identify a subscription by its short name. These
// functions recover its project, so that a command never reaches a namesake in another project.

type Parts = Pick<RuntimeContext, 'config' | 'store' | 'system' | 'registry' | 'resources'>;

const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;

/** The subscriptions in a consumer's record; none if the record is absent or unreadable. */
export async function recordedSubscriptions(
  { store, system }: Parts,
  consumer: string,
  storeTimeoutMs: number,
) {
  const parts = { store: (await store()).consumers, system, storeTimeoutMs };
  const { record } = (await settledGet(parts, encodeName(consumer, 'the consumer'))) ?? {};
  return record && isReadable(record) ? record.subscriptions : [];
}

/**
 * The full names that a consumer has recorded for a short name.
 * @param topic narrows the result to the subscriptions of this topic, if there are any
 */
async function recordedNames(
  parts: Parts,
  consumer: string,
  short: string,
  topic?: string,
): Promise<string[]> {
  const recorded = await recordedSubscriptions(parts, consumer, storeTimeoutMs);
  const named = recorded.filter(({ name }) => shortName(name) === short);
  const ofTopic = named.filter((one) => one.topic === topic);
  return (ofTopic.length > 0 ? ofTopic : named).map(({ name }) => name);
}

/**
 * The name by which to ask Pub/Sub about a registered subscription: the full name if a service of
 * this project consumes it from another project, and otherwise the short name. Services of other
 * projects are ignored, because a database may be a copy of another project's database.
 * @throws STORE_UNAVAILABLE
 */
export async function pubsubNameOf(
  parts: Parts,
  { consumer, name, service, topic }: RegisteredSubscription,
): Promise<string> {
  if (service.project !== parts.config.projectId) return name;
  const recorded = await recordedNames(parts, consumer, name, topic);
  return recorded.includes(fullSubscriptionName(name, service.project))
    ? name
    : (recorded.at(-1) ?? name);
}

/** Reads the retention of a registered subscription in the project that has the subscription. */
export const retentionReaderOf =
  (parts: Parts): ReadRetention =>
  async (registered) =>
    parts.resources.retentionMs(
      fullSubscriptionName(await pubsubNameOf(parts, registered), registered.service.project),
    );

/** The full names that a consumer's workers may have for a subscription; none if unknown. */
async function consumedNames(
  parts: Parts,
  given: string,
  registered: RegisteredSubscription | undefined,
): Promise<string[]> {
  const short = shortName(given);
  const recorded = await recordedNames(parts, registered?.consumer ?? short, short);
  if (recorded.length > 0) return recorded;
  // A worker that has not started yet, or that handles no streams, has recorded nothing.
  const own = fullSubscriptionName(short, registered?.service.project || parts.config.projectId);
  if (own === given) return [own];
  const found = await parts.resources.retentionMs(own);
  if (typeof found === 'number') return [own];
  if (found === 'missing' || !registered) return [];
  const topicProject = projectOf(registered.topic);
  return topicProject ? [own, fullSubscriptionName(short, topicProject)] : [own];
}

/**
 * Checks that a full name is the subscription that this database's workers consume. A short name
 * costs no request.
 * @returns a warning if the command may reach another subscription too, and the consumer if the
 * project decides between several consumers
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
 */
export async function checkProject(
  parts: Parts,
  running: Iterable<RunningSubscription>,
  given: string,
): Promise<{ readonly warning?: string; readonly consumer?: string | undefined }> {
  if (projectOf(given) === undefined) return {};
  const short = shortName(given);
  const consumed = [...running]
    .filter(({ name }) => shortName(name) === short)
    .map(({ name, consumer }) => ({
      name: fullSubscriptionName(name, parts.config.projectId),
      consumer,
    }));
  const registered = registrationsOf(short, (await parts.registry()).subscriptions);
  for (const one of consumed.length + registered.length > 0 ? registered : [undefined])
    for (const name of await consumedNames(parts, given, one))
      consumed.push({ name, consumer: one?.consumer ?? short });
  const known = [...new Set(consumed.map(({ name }) => name))].sort();
  switch (compareProjects(given, known)) {
    case 'same':
      return {};
    case 'unverified':
      throw invalid(unverifiedProjectText(given, known));
    case 'shared':
      return {
        warning: `this database identifies ${known.join(' and ')} by the same short name, so a command may affect each of them; give the subscriptions different names`,
        consumer: consumed.find(({ name }) => name === given)?.consumer,
      };
    case 'other':
      throw invalid(
        `${given} is not consumed with this database, where ${short} is ${known.join(' or ')}; connect to the project and database of its workers, or pass ${short} to address the workers of this database`,
      );
  }
}
