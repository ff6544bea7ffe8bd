import type { VerdictHandler } from '../../core/delivery.ts';
import { lazy } from '../../core/lazy.ts';
import { logFailure } from '../../core/log-failure.ts';
import { encodeName } from '../../core/message.ts';
import { shortName } from '../../core/names.ts';
import type { Log } from '../../core/ports.ts';
import {
  refuseUnreadable,
  type StoreParts,
  settledGet,
  settledPut,
  versionOrAbsent,
} from '../../core/records.ts';
import { markLagMs } from '../../outbox/options.ts';
import {
  awaitingSuccessor,
  type ConsumerRecord,
  type ConsumerSubscription,
  notReplacing,
  replacing,
  successorsOf,
} from './consumers.ts';

export type MembershipParts = StoreParts<ConsumerRecord> & {
  readonly consumer: string;
  readonly subscription: Pick<ConsumerSubscription, 'name' | 'topic' | 'filter' | 'absentMs'>;
  /**
   * For a push subscription: the longest time between two pushes of a message. Its processes may be
   * short-lived, and have no CPU after a delivery.
   */
  readonly pushAgainMs?: number | undefined;
  readonly log: Log;
  readonly readClock: () => Promise<number>;
  readonly isDeleted: (subscription: string) => Promise<boolean>;
};

/** How long the answer to whether another subscription was deleted is reused. */
const answerMs = 30_000;

const keptMinutes = 60;

export type Membership = ReturnType<typeof createMembership>;

/**
 * Records since when a subscription belongs to its consumer, and whether its backlog from before
 * then is still being delivered (protocol 4.13).
 */
export function createMembership(parts: MembershipParts) {
  const { subscription, pushAgainMs, system, log } = parts;
  const { clock } = system;
  const key = encodeName(parts.consumer, 'the consumer');
  const isOwn = ({ name }: ConsumerSubscription) => name === subscription.name;
  let own: ConsumerSubscription | undefined;
  let lastListed: readonly ConsumerSubscription[] = [];
  let earliestMs = Number.POSITIVE_INFINITY;
  let firstDeliveryAtMs: number | undefined;
  /**
   * Deliveries from the backlog that are being handled, and when the last one ended: by the wall
   * clock, which manual time moves.
   */
  const backlog = {
    running: 0,
    endedAtMs: pushAgainMs === undefined ? clock.nowMs() : Number.NEGATIVE_INFINITY,
    reportedAtMs: Number.NEGATIVE_INFINITY,
  };

  /** For each of the latest minutes with deliveries: its start, and its oldest message. */
  const oldestPerMinute: { readonly atMs: number; publishedMs: number }[] = [];
  const noteDelivery = (publishedMs: number): void => {
    const [atMs, last] = [clock.nowMs(), oldestPerMinute.at(-1)];
    if (last && atMs - last.atMs < 60_000)
      last.publishedMs = Math.min(last.publishedMs, publishedMs);
    else if (oldestPerMinute.push({ atMs, publishedMs }) > keptMinutes) oldestPerMinute.shift();
  };

  const read = async () => {
    const current = await settledGet(parts, key);
    if (current) refuseUnreadable(current.record, 'the record of the consumer');
    lastListed = current?.record.subscriptions ?? [];
    own = lastListed.find(isOwn) ?? own;
    return current;
  };

  /** @param change returns `undefined` to write nothing */
  const update = async (
    change: (
      listed: readonly ConsumerSubscription[],
      deleted: readonly ConsumerSubscription[],
    ) => Promise<readonly ConsumerSubscription[] | undefined>,
  ): Promise<void> => {
    for (;;) {
      const current = await read();
      const subscriptions = await change(
        current?.record.subscriptions ?? [],
        current?.record.deleted ?? [],
      );
      if (!subscriptions) return;
      const deleted = awaitingSuccessor(current?.record, subscriptions);
      const record = {
        v: 1,
        rev: (current?.record.rev ?? 0) + 1,
        runId: '',
        opId: system.randomId(),
        subscriptions,
        ...(deleted.length > 0 && { deleted }),
      } as const;
      const put = await settledPut(parts, key, record, versionOrAbsent(current), 'forever');
      if (put.kind !== 'applied') continue;
      lastListed = subscriptions;
      own = subscriptions.find(isOwn);
      return;
    }
  };

  /**
   * Once a registration has failed, the next one may be long after the creation, and the
   * subscription may have a backlog from between.
   */
  let isLate = false;
  const startedAtMs = clock.monotonicMs();
  const register = lazy(() =>
    update(async (listed, deletedBefore) => {
      const others = listed.filter((one) => !isOwn(one));
      const deleted = await Promise.all(others.map(({ name }) => parts.isDeleted(name)));
      const gone = others.filter((_, index) => deleted[index]);
      const kept = others.filter((one) => !gone.includes(one)).map((one) => replacing(one, gone));
      const before = listed.find(isOwn);
      const { topic, filter, absentMs } = subscription;
      // Topic and filter never change, so a difference means that the subscription was created
      // again.
      const isSame =
        before &&
        absentMs <= before.absentMs &&
        (topic === '' || (before.topic === topic && before.filter === filter));
      if (isSame) return gone.length === 0 ? undefined : [...kept, replacing(before, gone)];
      // A subscription that could be read existed at the start, so no join skips what came since.
      const lateMs = isLate && topic !== '' ? clock.monotonicMs() - startedAtMs : 0;
      const beganMs = await parts.readClock();
      const replaces = before?.topic === topic ? before.replaces : undefined;
      // A pull without a topic could not read this same subscription. A receiver may have started
      // before the subscription existed.
      const wasUnread =
        before?.topic === '' && pushAgainMs === undefined && absentMs <= before.absentMs;
      const times = wasUnread
        ? { absentMs: before.absentMs, beganMs: before.beganMs, existedMs: before.existedMs }
        : { absentMs: isLate ? 0 : absentMs, beganMs, existedMs: beganMs - lateMs };
      return [
        ...kept.map((one) => notReplacing(one, subscription.name)),
        replacing({ ...subscription, ...times, ...(replaces && { replaces }) }, [
          ...deletedBefore,
          ...gone,
        ]),
      ];
    }).catch((error: unknown) => {
      isLate = true;
      throw error;
    }),
  );

  const reportBacklog = async (everyMs: number): Promise<void> => {
    if (clock.monotonicMs() - backlog.reportedAtMs < everyMs) return;
    backlog.reportedAtMs = clock.monotonicMs();
    await update(async (listed) =>
      listed.map((one) =>
        isOwn(one) ? { ...one, existedMs: Math.min(one.existedMs, earliestMs) } : one,
      ),
    ).catch(logFailure(log, 'debug', 'backlog not recorded'));
  };

  const siblingsIn = (listed: readonly ConsumerSubscription[]) =>
    successorsOf(listed, subscription.name);
  const replaces = (): readonly string[] => (own?.replaces ?? []).map(shortName);

  /** Pub/Sub is not asked about a subscription that is already replaced. */
  const replaceIfDeleted = async (name: string): Promise<void> => {
    await register();
    await update(async (listed) => {
      const other = siblingsIn(listed).find((one) => shortName(one.name) === name);
      if (!other || !(await parts.isDeleted(other.name))) return undefined;
      return listed.filter((one) => one !== other).map((one) => replacing(one, [other]));
    });
  };
  const checks = new Map<string, { readonly atMs: number; readonly ended: Promise<void> }>();

  return {
    register,
    /**
     * An instant at which the subscription existed, without a read; `undefined` until it is
     * registered.
     */
    existedMs: (): number | undefined => own && Math.min(own.existedMs, earliestMs),
    /**
     * The short names of the deleted subscriptions that this subscription replaces; empty until
     * the registration.
     */
    replaces,
    /** The short names of the consumer's other subscriptions of this topic, as last read. */
    siblings: (): readonly string[] => siblingsIn(lastListed).map(({ name }) => shortName(name)),
    /** Whether the consumer also receives from other topics, as last read. */
    hasOtherTopics: (): boolean => lastListed.some(({ topic }) => topic !== subscription.topic),
    /**
     * Whether this subscription runs the stored work of the subscription with this short name. A
     * sibling that has been deleted is replaced first. If that fails, the last read decides.
     */
    async takesOver(name: string): Promise<boolean> {
      const last = checks.get(name);
      if (!last || Math.abs(clock.nowMs() - last.atMs) >= answerMs)
        checks.set(name, {
          atMs: clock.nowMs(),
          ended: replaceIfDeleted(name).catch(
            logFailure(
              log,
              'warn',
              'could not check whether another subscription of this consumer was deleted',
              { other: name },
            ),
          ),
        });
      await checks.get(name)?.ended;
      return replaces().includes(name);
    },
    /** The time since this process last received a message that was published before an instant. */
    quietBeforeMs: (beforeMs: number): number =>
      clock.nowMs() -
      Math.max(
        ...oldestPerMinute.map(({ atMs, publishedMs }) => (publishedMs < beforeMs ? atMs : 0)),
        0,
      ),
    /** The time since the first delivery to this process. */
    receivingMs: (): number =>
      firstDeliveryAtMs === undefined ? 0 : clock.monotonicMs() - firstDeliveryAtMs,

    /**
     * The consumer's subscriptions of this topic, and for how long no process has seen their
     * backlog.
     * @throws STORE_UNAVAILABLE
     */
    async read() {
      await register();
      // Only a delivered message causes this read, so a push has arrived. The write begins the
      // quiet time.
      if (pushAgainMs !== undefined && !own?.isPushed)
        await update(async (listed) =>
          listed.find(isOwn)?.isPushed
            ? undefined
            : listed.map((one) => (isOwn(one) ? { ...one, isPushed: true } : one)),
        );
      const current = await read();
      if (!current || !own)
        throw new Error(
          'the record of the consumer was deleted; the next subscribe creates it again',
        );
      const { topic } = own;
      const siblings = current.record.subscriptions.filter(
        (one) => !isOwn(one) && (one.topic === topic || one.topic === ''),
      );
      const quietHereMs = backlog.running > 0 ? 0 : clock.nowMs() - backlog.endedAtMs;
      return {
        subscriptions: [{ ...own, existedMs: Math.min(own.existedMs, earliestMs) }, ...siblings],
        quietMs: Math.max(
          Math.min(quietHereMs, current.nowMs - current.writtenAtMs) - (pushAgainMs ?? 0),
          0,
        ),
        nowMs: current.nowMs,
      };
    },

    /**
     * Records each delivery from the backlog, and reports it to other processes at most once per
     * `everyMs`.
     */
    watching:
      (handle: VerdictHandler, everyMs: number): VerdictHandler =>
      (message, context) => {
        firstDeliveryAtMs ??= clock.monotonicMs();
        // A publish time is rounded down to the millisecond.
        const publishedMs = (message.publishTimeMs ?? Number.POSITIVE_INFINITY) + 1;
        earliestMs = Math.min(earliestMs, publishedMs);
        noteDelivery(publishedMs);
        if (!own || publishedMs > own.beganMs + markLagMs) return handle(message, context);
        // A join may skip such a message too, and no cursor shows that it was delivered.
        if (publishedMs > own.beganMs)
          return handle(message, context).then((verdict) => {
            if (verdict.reason !== 'storeUnavailable') return verdict;
            backlog.endedAtMs = clock.nowMs();
            return reportBacklog(everyMs).then(() => verdict);
          });
        const reporting = reportBacklog(everyMs);
        backlog.running += 1;
        const handling = handle(message, context).finally(() => {
          backlog.running -= 1;
          backlog.endedAtMs = clock.nowMs();
        });
        return pushAgainMs === undefined
          ? handling
          : Promise.all([handling, reporting]).then(([verdict]) => verdict);
      },
  };
}
