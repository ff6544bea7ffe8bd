import type { RuntimeContext } from '../../runtime/context/context.ts';
import { factsOf } from '../../shared/backends/transports/subscription.ts';
import { invalid, textOf } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { changeDirective } from '../../shared/fifo/directives/store.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { replayRefusalOf, seekMarginMs } from '../../shared/fifo/replay/decide.ts';
import { silentAfterMs } from '../../shared/registry/decide.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { pubsubNameOf, recordedSubscriptions } from '../subscriptions/projects.ts';
import { type ConsumerEvidence, decideSeek, type SeekPlan } from './decide-seek.ts';

type Parts = Pick<
  RuntimeContext,
  'broker' | 'resources' | 'system' | 'log' | 'config' | 'store' | 'registry'
>;

/** The time from which a subscription delivers again, or why its seek failed. */
export type Seek = { readonly subscription: string } & SeekPlan;

const maxConsumers = 200;
const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;

/** The latest registration of each subscription, by its name in Pub/Sub. */
export async function subscriptionsToSeek(parts: Parts) {
  const latest = new Map<string, RegisteredSubscription>();
  for (const one of (await parts.registry()).subscriptions) {
    if (one.name === '') continue;
    const name = await pubsubNameOf(parts, one);
    if (one.lastSeenAtMs >= (latest.get(name)?.lastSeenAtMs ?? 0)) latest.set(name, one);
  }
  return latest;
}

async function evidenceOf(
  parts: Parts,
  subscription: string,
  { consumer, history, lastSeenAtMs, keys }: RegisteredSubscription,
): Promise<ConsumerEvidence> {
  // A stored registration may lack `history`, which says whether the consumer deduplicates.
  if (!history && keys === 'database') {
    const withRecords = await (await parts.store()).inspect.begin().recordConsumers(maxConsumers);
    if (!withRecords.includes(consumer)) return { history, lastSeenAtMs, firstUseMs: undefined };
  }
  const fullName = fullSubscriptionName(subscription, parts.config.projectId);
  const recorded = await recordedSubscriptions(parts, consumer, storeTimeoutMs);
  const own = recorded.find(({ name }) => name === fullName);
  const times = [own?.absentMs, own?.beganMs, history?.sinceMs].flatMap((atMs) => atMs || []);
  const firstUseMs = times.length > 0 ? Math.floor(Math.min(...times)) : undefined;
  return { history, lastSeenAtMs, firstUseMs };
}

/** Decides a seek, and changes nothing. It never rejects. */
export async function planSeek(
  parts: Parts,
  [subscription, registered]: readonly [string, RegisteredSubscription],
  givenMs: number | undefined,
): Promise<Seek> {
  const { broker, resources, system } = parts;
  try {
    const retention = factsOf(await resources.settings(subscription));
    const nowMs = system.clock.nowMs();
    const refusal = replayRefusalOf(retention, givenMs ?? nowMs, nowMs);
    if (refusal !== undefined) return { subscription, reason: refusal };
    const consumer = await evidenceOf(parts, subscription, registered);
    const backlogMs = await broker.backlogStartMs?.(subscription).catch((error: unknown) => {
      throw new Error(
        `cannot find the oldest unacked message. That takes a snapshot, which needs roles/pubsub.editor, and a backlog younger than 7 days: ${textOf(error)}`,
      );
    });
    const facts = { retention, consumer, nowMs, backlogMs: backlogMs ?? Number.POSITIVE_INFINITY };
    return { subscription, ...decideSeek(facts, givenMs) };
  } catch (error) {
    return { subscription, reason: textOf(error) };
  }
}

/**
 * Silence alone proves nothing, because the services may have been stopped before the backup. The
 * proof is an acked message that was published during that silence, and before the given time.
 * @throws INVALID_SETTINGS
 */
export async function refuseTimeAfterBackup(
  { broker, registry, log }: Parts,
  subscriptions: readonly string[],
  givenMs: number,
): Promise<void> {
  const [latest] = (await registry()).services;
  if (!latest || givenMs <= latest.lastSeenAtMs + silentAfterMs) return;
  const iso = (atMs: number) => new Date(atMs).toISOString();
  for (const subscription of subscriptions) {
    const ackedMs = await broker
      .firstAckedMs?.(subscription, latest.lastSeenAtMs + silentAfterMs)
      .catch(logFailure(log, 'warn', 'the time of --seek was not checked', { subscription }));
    if (ackedMs !== undefined && ackedMs < givenMs - seekMarginMs)
      throw invalid(
        `--seek is ${iso(givenMs)}, which is after the backup: this database last saw a service at ${iso(latest.lastSeenAtMs)}, and ${subscription} has since acked a message from ${iso(ackedMs)}, which would be lost. No restore was recorded. Pass --seek without a time, or a time before ${iso(latest.lastSeenAtMs)}`,
      );
  }
}

/**
 * Has Pub/Sub deliver again what a restored database has forgotten. Unlike a replay, it leaves
 * deduplication on, so it is safe to repeat. It never rejects.
 */
export async function seekToBackup(
  { broker, store, system, log }: Parts,
  planned: Seek,
): Promise<Seek> {
  if ('reason' in planned) return planned;
  const { subscription, toMs } = planned;
  try {
    // Without this directive, each open dead letter in the range would get another attempt.
    const { relayLeases, inspect } = await store();
    const soughtMs = Math.ceil(await inspect.begin().fetchNowMs());
    await changeDirective(
      { store: relayLeases, system, storeTimeoutMs },
      shortName(subscription),
      (directive) => ({ ...directive, soughtMs }),
    );
    await broker.seek(subscription, toMs);
    log.info(
      { subscription, toMs },
      'the subscription delivers its messages again after a restore',
    );
    return planned;
  } catch (error) {
    return { subscription, reason: textOf(error) };
  }
}
