import type { EventEmitter } from 'node:events';
import { type CallParts, invalidArgument, overLimit } from '../core/grpc.ts';
import { listPage, type Paging } from '../core/paging.ts';
import { type StaleAnswer, staleAckIds } from './exactly-once.ts';
import { checkName, checkProject, type Mask, projectOf, taken } from './names.ts';
import { pull } from './pull.ts';
import { checkMade } from './serials.ts';
import { normalized, type PushConfig, type SubscriptionSettings, updated } from './settings.ts';
import type { PubsubState } from './state.ts';
import { deadlineMsOf } from './streaming.ts';
import type { Subscription } from './subscription.ts';

type Named = { readonly subscription: string };
type Pull = Named & { readonly maxMessages: number; readonly returnImmediately: boolean };
type AckIds = Named & { readonly ackIds: readonly string[] };

/**
 * How long a Pull waits for messages. The empty response must come before the client's deadline.
 */
const pullWaitMs = 10_000;
const ackRequestBytes = 524_288;

/**
 * The handlers of google.pubsub.v1.Subscriber, keyed by RPC name, except StreamingPull and the
 * snapshot and seek methods.
 */
export function subscriberMethods(
  { topics, subscriptions, find, subscribe, unsubscribe }: PubsubState,
  { time, faults }: CallParts,
  staleAnswer: StaleAnswer,
) {
  const shown = (settings: SubscriptionSettings) => ({
    ...settings,
    topicMessageRetentionDuration: topics.retention(settings.topic),
  });
  const checkDeadLetterTopic = ({ deadLetterPolicy }: SubscriptionSettings) => {
    if (deadLetterPolicy) topics.get(deadLetterPolicy.deadLetterTopic);
  };
  const answerTo = ({ settings }: Subscription, stale: readonly string[]) => {
    if (settings().enableExactlyOnceDelivery && stale.length > 0)
      throw staleAckIds(stale, staleAnswer);
    return {};
  };
  return {
    CreateSubscription: (asked: SubscriptionSettings) => {
      checkName('subscriptions', asked.name);
      topics.get(asked.topic);
      const settings = normalized(asked);
      checkDeadLetterTopic(settings);
      if (subscriptions.has(asked.name)) throw taken('subscription', asked.name);
      subscribe(settings);
      return shown(settings);
    },
    GetSubscription: ({ subscription }: Named) => shown(find(subscription).settings()),
    UpdateSubscription: ({
      subscription,
      updateMask,
    }: { subscription: SubscriptionSettings | null } & Mask) => {
      if (!subscription) throw invalidArgument('subscription is missing');
      const found = find(subscription.name);
      const next = updated(found.settings(), subscription, updateMask?.paths ?? []);
      if (updateMask?.paths.includes('dead_letter_policy')) checkDeadLetterTopic(next);
      found.change(next);
      return shown(next);
    },
    ListSubscriptions: ({ project, ...paging }: { project: string } & Paging) => {
      const all = [...subscriptions.values()]
        .map(({ settings }) => shown(settings()))
        .filter(({ name }) => projectOf(name) === checkProject(project));
      return listPage('subscriptions', all, paging);
    },
    DeleteSubscription: ({ subscription }: Named) => {
      find(subscription);
      unsubscribe(subscription);
      return {};
    },
    ModifyPushConfig: ({ subscription, pushConfig }: Named & { pushConfig: PushConfig | null }) => {
      const { settings, change } = find(subscription);
      change(updated(settings(), { ...settings(), pushConfig }, ['push_config']));
      return {};
    },
    Pull: async ({ subscription, maxMessages, returnImmediately }: Pull, rpc: EventEmitter) => {
      if (maxMessages <= 0)
        throw invalidArgument(`max_messages is ${maxMessages}; it must be above 0`);
      const source = find(subscription);
      source.checkPull();
      if (faults.roll('empty-pull', { resource: subscription })) return { receivedMessages: [] };
      const waitMs = returnImmediately ? 0 : pullWaitMs;
      return { receivedMessages: await pull(source, time, { most: maxMessages, waitMs, rpc }) };
    },
    Acknowledge: ({ subscription, ackIds }: AckIds) => {
      const found = find(subscription);
      checkAckIds(found, ackIds);
      const stale = ackIds.filter((ackId) => !found.backlog.acknowledge(ackId));
      return answerTo(found, stale);
    },
    ModifyAckDeadline: ({
      subscription,
      ackIds,
      ackDeadlineSeconds,
    }: AckIds & { ackDeadlineSeconds: number }) => {
      const found = find(subscription);
      checkAckIds(found, ackIds);
      const ms = deadlineMsOf('ack_deadline_seconds', ackDeadlineSeconds);
      const stale = ackIds.filter((ackId) => !found.backlog.modifyDeadline(ackId, ms));
      return answerTo(found, stale);
    },
  };
}

function checkAckIds({ settings }: Subscription, ackIds: readonly string[]): void {
  if (ackIds.length === 0) throw invalidArgument('ack_ids is empty');
  const bytes = ackIds.reduce((sum, ackId) => sum + Buffer.byteLength(ackId), 0);
  if (bytes > ackRequestBytes) throw overLimit(`ack_ids takes ${bytes} bytes`, ackRequestBytes);
  // Under exactly-once delivery, a malformed id is reported among the stale ids instead.
  if (!settings().enableExactlyOnceDelivery) checkMade('ack_ids', ackIds);
}
