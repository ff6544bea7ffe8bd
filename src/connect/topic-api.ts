import type { StandardSchema } from '../runtime/consume/standard-schema.ts';
import type { Outgoing, Published } from '../runtime/context/message.ts';
import type { Queryable } from '../shared/backends/postgres/connection/driver.ts';

/**
 * The options of a typed topic. `Input` is the type that is published, and `Output` is the type
 * that the schema returns.
 */
export type TopicOptions<Input, Output = Input> = {
  /** Validates each value before it is published, and before it is handled. */
  readonly schema?: StandardSchema<Input, Output> | undefined;
  /** Derives the deduplication key from a value. */
  readonly key?: ((value: NoInfer<Output>) => string) | undefined;
  /** Derives the stream from a value. Return `undefined` to publish the value without a stream. */
  readonly stream?: ((value: NoInfer<Output>) => string | undefined) | undefined;
};

/** On Postgres, `transaction` may be any client or ORM adapter. */
export type PublishWithin<Transaction> = {
  /**
   * Publishes only if this transaction commits. On Postgres it may be a client or an ORM adapter.
   * Each message then needs a `key`. Inside a transaction, `false` publishes without it.
   */
  readonly transaction?:
    | false
    | Transaction
    | (Transaction extends Queryable ? Queryable : never)
    | undefined;
};

/** The fields of a message other than its body. `key` and `stream` override the topic's functions. */
export type TopicMessageOptions = Omit<Outgoing, 'json' | 'text' | 'data'>;

/**
 * The fields of a message other than its body, and the transaction to publish in. `key` and
 * `stream` override the topic's functions.
 */
export type TopicPublishOptions<Transaction> = TopicMessageOptions & PublishWithin<Transaction>;

/** The times of a schedule, and the fields of its message. `key` overrides the topic's function. */
export type TopicScheduleOptions = Omit<
  TopicMessageOptions,
  'stream' | 'delayMs' | 'deliverAt' | 'id'
> & { readonly id: string } & (
    | {
        readonly cron: string;
        readonly timeZone?: string | undefined;
        readonly everyMs?: undefined;
      }
    | { readonly everyMs: number; readonly cron?: undefined; readonly timeZone?: undefined }
  );

/**
 * Validates values and publishes them as JSON, like `ptk.publish`. If any value in a list is
 * invalid, none is published. An array is always a list of messages: publish a value that is itself
 * an array as `[value]`.
 * @throws MALFORMED_MESSAGE naming the invalid paths and the reasons; any error of `ptk.publish`
 */
export type TopicPublish<Input, Transaction> = {
  (
    values: readonly Input[],
    options?: Omit<TopicPublishOptions<Transaction>, 'key' | 'id'>,
  ): Promise<Published[]>;
  (
    value: Exclude<Input, readonly unknown[]>,
    options?: TopicPublishOptions<Transaction>,
  ): Promise<Published>;
};
