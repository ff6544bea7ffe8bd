import type { Outgoing, Published } from '../runtime/message.ts';
import type { StandardSchema } from '../runtime/standard-schema.ts';
import type { Queryable } from '../shared/postgres/driver.ts';

/** What the messages of a topic are. `Input` is what is published, and `Output` what the schema makes of it. */
export type TopicOptions<Input, Output = Input> = {
  /** Validates each value before it is published, and before it is handled. */
  readonly schema?: StandardSchema<Input, Output> | undefined;
  /** The deduplication key that a value is published with. */
  readonly key?: ((value: NoInfer<Output>) => string) | undefined;
  /** The stream that a value is published in. */
  readonly stream?: ((value: NoInfer<Output>) => string) | undefined;
};

/** On Postgres, any client or adapter may be the transaction of a publish. */
export type PublishWithin<Transaction> = {
  readonly transaction?: Transaction | (Transaction extends Queryable ? Queryable : never) | undefined;
};

/** What a message has beside its body, and the transaction to publish it in. `key` and `stream` take precedence over the topic's functions. */
export type TopicPublishOptions<Transaction> = Omit<Outgoing, 'json' | 'text' | 'data'> & PublishWithin<Transaction>;

/**
 * Validates values and publishes them as JSON, as `publish` of the toolkit does. If one value of a list does not fit, none is published.
 * An array is always a list of messages: publish a value that is itself an array as `[value]`.
 * @throws MALFORMED_MESSAGE naming the paths that do not fit; and what `publish` throws
 */
export type TopicPublish<Input, Transaction> = {
  (values: readonly Input[], options?: Omit<TopicPublishOptions<Transaction>, 'key' | 'id'>): Promise<Published[]>;
  (value: Exclude<Input, readonly unknown[]>, options?: TopicPublishOptions<Transaction>): Promise<Published>;
};
