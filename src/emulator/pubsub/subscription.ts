import { failedPrecondition, type RpcError } from '../core/grpc.ts';
import type { Journal } from '../core/journal.ts';
import { createBacklog } from './backlog.ts';
import { deadLetterOf } from './dead-letter.ts';
import { parseFilter } from './filter.ts';
import { idleTimer } from './idle.ts';
import { msOf, type PubsubMessage } from './messages.ts';
import { OpenCalls } from './open-calls.ts';
import { type PushParts, startPush } from './push.ts';
import type { Serials } from './serials.ts';
import type { Duration, SubscriptionSettings } from './settings.ts';

export type Subscription = ReturnType<typeof createSubscription>;

export type SubscriptionParts = Omit<PushParts, 'settings' | 'acked'> & {
  readonly journal: Journal;
  readonly serials: Serials;
  readonly keyBatch: number;
  readonly publishDead: (topic: string, message: PubsubMessage) => boolean;
  readonly topicRetention: (topic: string) => Duration | null;
  readonly expired: (subscription: string) => void;
};

/** Creates a subscription, and loads any of its messages that were saved in the data folder. */
export function createSubscription(initial: SubscriptionSettings, parts: SubscriptionParts) {
  const { time, serials, keyBatch, publishDead, topicRetention, expired } = parts;
  const { name } = initial;
  let current = initial;
  const matches = parseFilter(initial.filter);
  const settings = () => current;
  const calls = new OpenCalls();
  const backlog = createBacklog({
    ...parts,
    nextAckId: serials.nextAckId,
    settings,
    retentionMs: () => longestMs(current.messageRetentionDuration, topicRetention(current.topic)),
    forwardDead: (item) =>
      current.deadLetterPolicy !== null &&
      publishDead(current.deadLetterPolicy.deadLetterTopic, deadLetterOf(item, name)),
  });
  const idle = idleTimer({
    time,
    ttlMs: () => (current.expirationPolicy?.ttl ? msOf(current.expirationPolicy.ttl) : undefined),
    isInUse: () => [...calls].some(({ kind }) => kind === 'stream'),
    expired: () => expired(name),
  });

  let stopPush: (() => void) | undefined;
  const updatePush = () => {
    const pushes = Boolean(current.pushConfig?.pushEndpoint) && !current.detached;
    if (pushes === (stopPush !== undefined)) return;
    stopPush?.();
    stopPush = pushes ? startPush(backlog, { ...parts, settings, acked: idle.touch }) : undefined;
  };
  const endCalls = (error: RpcError) => {
    for (const { end } of [...calls]) end(error);
  };
  const checkAttached = () => {
    if (current.detached) throw detachedError();
  };
  updatePush();
  return {
    backlog,
    calls,
    headStart: parts.headStart,
    /** How many messages of one ordering key a stream or a pull may have at once. */
    keyBatch,
    settings,
    /**
     * Adds a message to the backlog if it is from the subscription's topic and passes the filter.
     */
    offer(topic: string, message: PubsubMessage): void {
      if (current.topic === topic && !current.detached && matches(message.attributes))
        backlog.add(message);
    },
    change(next: SubscriptionSettings): void {
      current = next;
      updatePush();
      idle.follow();
      backlog.follow();
      if (stopPush) endCalls(failedPrecondition('the subscription pushes its messages now'));
      if (next.detached) {
        backlog.clear();
        endCalls(detachedError());
      }
    },
    /**
     * Seeks the subscription (`docs/internals/facts.md` A.5). `more` adds the messages that a topic
     * or snapshot has retained. Messages that pass the filter and `isWanted` become unacked.
     */
    seek(isWanted: (message: PubsubMessage) => boolean, more: readonly PubsubMessage[]): void {
      backlog.seek(
        isWanted,
        more.filter(({ attributes }) => matches(attributes)),
      );
    },
    /** Records a use, which postpones the subscription's expiry. */
    touch: idle.touch,
    /** @throws FAILED_PRECONDITION if the subscription is detached */
    checkAttached,
    /** @throws FAILED_PRECONDITION for a push subscription or a detached subscription */
    checkPull() {
      checkAttached();
      if (stopPush)
        throw failedPrecondition('the subscription pushes its messages; it cannot be pulled');
    },
    endCalls,
    /** Stops pushes and timers, and ends open calls with the error. The messages are kept. */
    close(error: RpcError): void {
      stopPush?.();
      endCalls(error);
      idle.stop();
      backlog.close();
    },
  };
}

const longestMs = (...durations: readonly (Duration | null)[]) =>
  Math.max(...durations.map((duration) => (duration ? msOf(duration) : 0)));

const detachedError = () => failedPrecondition('the subscription is detached from its topic');
