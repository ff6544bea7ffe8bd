import type { Http2Session } from 'node:http2';
import { invalidArgument } from '../core/grpc.ts';
import { listPage, type Paging } from '../core/paging.ts';
import type { MessageContent } from './messages.ts';
import { checkProject, deletedTopic, type Mask } from './names.ts';
import type { PubsubState } from './state.ts';
import type { TopicSettings } from './topic-settings.ts';

export type PublishRequest = {
  readonly topic: string;
  readonly messages: readonly MessageContent[];
};

/** The handlers of google.pubsub.v1.Publisher, keyed by RPC name. */
export function publisherMethods({
  topics,
  subscriptions,
  snapshots,
  headStart,
  find,
}: PubsubState) {
  const attached = (topic: string) =>
    [...subscriptions.values()].filter(({ settings }) => settings().topic === topic);
  return {
    CreateTopic: (asked: TopicSettings) => topics.create(asked),
    GetTopic: ({ topic }: { topic: string }) => topics.get(topic),
    UpdateTopic: ({ topic, updateMask }: { topic: TopicSettings | null } & Mask) => {
      if (!topic) throw invalidArgument('topic is missing');
      const updated = topics.update(topic, updateMask?.paths ?? []);
      // The topic's retention affects how long its subscriptions keep messages.
      for (const { backlog } of attached(topic.name)) backlog.follow();
      return updated;
    },
    ListTopics: ({ project, ...paging }: { project: string } & Paging) =>
      listPage('topics', topics.list(checkProject(project)), paging),
    ListTopicSubscriptions: ({ topic, ...paging }: { topic: string } & Paging) => {
      topics.get(topic);
      const names = attached(topic).map(({ settings }) => settings().name);
      return listPage('subscriptions', names, paging);
    },
    ListTopicSnapshots: ({ topic, ...paging }: { topic: string } & Paging) => {
      topics.get(topic);
      const names = snapshots.list((snapshot) => snapshot.topic === topic).map(({ name }) => name);
      return listPage('snapshots', names, paging);
    },
    DeleteTopic: ({ topic }: { topic: string }) => {
      topics.delete(topic);
      for (const { settings, change } of attached(topic))
        change({ ...settings(), topic: deletedTopic });
      snapshots.topicDeleted(topic);
      return {};
    },
    DetachSubscription: ({ subscription }: { subscription: string }) => {
      const { settings, change } = find(subscription);
      change({ ...settings(), detached: true });
      return {};
    },
    Publish: (
      { topic, messages }: PublishRequest,
      call?: { readonly connection?: Http2Session },
    ) => {
      const messageIds = topics.publish(topic, messages);
      headStart.give(messageIds.length, call?.connection);
      return { messageIds };
    },
  };
}
