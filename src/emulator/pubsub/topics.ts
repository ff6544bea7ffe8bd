import type { Policies } from '../core/iam.ts';
import type { Journal } from '../core/journal.ts';
import type { Time } from '../core/time.ts';
import type { History } from './history.ts';
import { createMessageLog, type MessageLog } from './message-log.ts';
import {
  checkPublish,
  type MessageContent,
  msOf,
  type PubsubMessage,
  timestampOf,
} from './messages.ts';
import { checkName, findIn, projectOf, taken } from './names.ts';
import type { Schemas } from './schema-store.ts';
import type { Serials } from './serials.ts';
import type { Duration } from './settings.ts';
import { checkSchemaSettings, deletedSchema, validated } from './topic-schema.ts';
import { normalizedTopic, type TopicSettings, updatedTopic } from './topic-settings.ts';

export type TopicsParts = {
  readonly time: Time;
  readonly journal: Journal;
  readonly history: History;
  readonly serials: Serials;
  readonly schemas: Schemas;
  readonly policies: Policies;
  readonly deliver: (topic: string, message: PubsubMessage) => void;
};

type Topic = { readonly settings: TopicSettings; readonly log: MessageLog };

/** Creates the topic store, and loads any topics saved in the data folder. */
export function createTopics({
  time,
  journal,
  history,
  serials,
  schemas,
  policies,
  deliver,
}: TopicsParts) {
  const kind = 'pubsub/topics';
  const topics = new Map<string, Topic>();
  let lastPublishMs = 0;

  const find = (name: string) => findIn(topics, 'topics', name);
  const keepRetained = ({ settings, log }: Topic) => {
    const { messageRetentionDuration: retention } = settings;
    log.dropUntil(retention ? time.nowMs() - msOf(retention) : Number.POSITIVE_INFINITY);
  };
  const store = (settings: TopicSettings, log = createMessageLog(journal, settings.name)) => {
    const topic = { settings, log };
    topics.set(settings.name, topic);
    journal.put(kind, settings.name, settings);
    keepRetained(topic);
    return settings;
  };
  const publish = (topic: Topic, { data, attributes, orderingKey }: MessageContent) => {
    const { settings, log } = topic;
    const messageId = serials.nextMessageId();
    // The machine's clock may be set back; publish times never go back.
    lastPublishMs = Math.max(lastPublishMs, time.nowMs());
    const message = {
      data,
      attributes,
      orderingKey,
      messageId,
      publishTime: timestampOf(lastPublishMs),
    };
    if (settings.messageRetentionDuration) {
      log.add(message);
      keepRetained(topic);
    }
    history.note('published', messageId, settings.name, attributes['ptk-key']);
    deliver(settings.name, message);
    return messageId;
  };

  for (const [, settings] of journal.load<TopicSettings>(kind)) store(settings);
  const remove = (name: string) => {
    find(name).log.dropUntil(Number.POSITIVE_INFINITY);
    topics.delete(name);
    journal.delete(kind, name);
    policies.drop(name);
  };

  return {
    create(asked: TopicSettings): TopicSettings {
      checkName('topics', asked.name);
      const settings = normalizedTopic(asked);
      if (settings.schemaSettings) checkSchemaSettings(schemas, settings.schemaSettings);
      if (topics.has(asked.name)) throw taken('topic', asked.name);
      return store(settings);
    },
    /** @throws NOT_FOUND */
    get: (name: string): TopicSettings => find(name).settings,
    update(asked: TopicSettings, paths: readonly string[]): TopicSettings {
      const { settings, log } = find(asked.name);
      const next = updatedTopic(settings, asked, paths);
      if (next.schemaSettings && next.schemaSettings !== settings.schemaSettings)
        checkSchemaSettings(schemas, next.schemaSettings, settings.schemaSettings);
      return store(next, log);
    },
    list: (project?: string): TopicSettings[] =>
      [...topics.values()]
        .map(({ settings }) => settings)
        .filter(({ name }) => !project || projectOf(name) === project),
    delete: remove,
    /** Deletes all topics, and forgets the last publish time. */
    reset(): void {
      for (const name of [...topics.keys()]) remove(name);
      lastPublishMs = 0;
    },
    schemaDeleted(schema: string): void {
      for (const { settings, log } of topics.values()) {
        if (settings.schemaSettings?.schema === schema)
          store(
            { ...settings, schemaSettings: { ...settings.schemaSettings, schema: deletedSchema } },
            log,
          );
      }
    },
    /**
     * Assigns ids and publish times, and passes the messages to subscriptions and snapshots. A
     * rejected request stores nothing.
     */
    publish(name: string, messages: readonly MessageContent[]): readonly string[] {
      const topic = find(name);
      checkPublish(messages);
      const { schemaSettings } = topic.settings;
      return (schemaSettings ? validated(schemas, schemaSettings, messages) : messages).map(
        (message) => publish(topic, message),
      );
    },
    /**
     * Publishes a dead letter without validation, because its added attributes may exceed the
     * publish limits. Returns false if the topic does not exist.
     */
    forward(name: string, message: PubsubMessage): boolean {
      const topic = topics.get(name);
      if (topic) publish(topic, message);
      return topic !== undefined;
    },
    /** How long the topic itself keeps messages, acked or not. */
    retention: (name: string): Duration | null =>
      topics.get(name)?.settings.messageRetentionDuration ?? null,
    retained(name: string): readonly PubsubMessage[] {
      const topic = topics.get(name);
      if (topic) keepRetained(topic);
      return topic?.log.all() ?? [];
    },
  };
}
