import type { Faults } from '../core/faults.ts';
import type { Identity } from '../core/oidc.ts';
import type { Time } from '../core/time.ts';
import type { Backlog } from './backlog.ts';
import type { Consumer, Delivery } from './delivery.ts';
import type { HeadStart } from './head-start.ts';
import type { History } from './history.ts';
import { productionPace } from './production-pace.ts';
import type { PushLimits } from './push-limits.ts';
import { lenientPace } from './push-pace.ts';
import { createPushRequests } from './push-request.ts';
import type { SubscriptionSettings } from './settings.ts';

/**
 * The statuses that ack a push. Any other status, including 203 and redirects, is a nack
 * (`docs/internals/facts.md` A.9).
 */
const ackStatus = new Set([102, 200, 201, 202, 204]);

export type PushParts = {
  readonly time: Time;
  readonly faults: Faults;
  readonly history: History;
  readonly headStart: HeadStart;
  readonly identity: Identity;
  readonly production: boolean;
  readonly pushLimits?: PushLimits | undefined;
  readonly settings: () => SubscriptionSettings;
  /** Called when the endpoint acks a message. */
  readonly acked: () => void;
};

/**
 * Starts pushing a subscription's messages to its endpoint. Returns a function that stops pushing;
 * outstanding deliveries then stay leased until their deadline.
 */
export function startPush(
  backlog: Backlog,
  {
    time,
    faults,
    history,
    headStart,
    identity,
    production,
    pushLimits,
    settings,
    acked,
  }: PushParts,
): () => void {
  let underWay = 0;
  const pace = production
    ? productionPace(time, backlog.wake)
    : lenientPace(time, backlog.wake, () => Boolean(settings().retryPolicy));
  const requests = createPushRequests(time, identity);
  const limit = () => pushLimits?.of(settings().name) ?? Number.POSITIVE_INFINITY;
  let isStopped = false;
  const post = async (delivery: Delivery) => {
    const leasedWith = settings();
    await headStart.over();
    const sentAtMs = time.nowMs();
    const status = await requests.post(delivery, leasedWith);
    if (isStopped) return;
    const { name } = settings();
    const isLost = faults.roll('lost-push-answer', { resource: name }) !== undefined;
    if (isLost) history.note('lost-push-answer', delivery.message.messageId, name);
    if (ackStatus.has(status) && !isLost) {
      pace.acked(time.nowMs() - sentAtMs);
      backlog.acknowledge(delivery.ackId);
      acked();
    } else {
      const isLate = !backlog.modifyDeadline(delivery.ackId, 0);
      pace.nacked(isLate);
    }
  };
  const consumer: Consumer = {
    keyBatch: 1,
    room: () => ({
      messages: Math.min(pace.room(underWay), limit() - underWay),
      bytes: Number.POSITIVE_INFINITY,
      isIdle: underWay === 0,
    }),
    leaseMs: () => settings().ackDeadlineSeconds * 1_000,
    deliver(deliveries) {
      underWay += deliveries.length;
      pace.pushed?.();
      for (const delivery of deliveries) time.track(post(delivery)).catch(() => undefined);
    },
    settled: () => {
      underWay -= 1;
    },
    expired: () => pace.expired?.(),
  };
  const detach = backlog.attach(consumer);
  const unwatch = pushLimits?.onChange(backlog.wake);
  return () => {
    unwatch?.();
    detach();
    pace.stop();
    isStopped = true;
    requests.stop();
  };
}
