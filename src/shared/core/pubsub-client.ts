/**
 * The members of a `@google-cloud/pubsub` `Subscription` that the toolkit uses. The type is
 * structural because the class has private members, which would exclude other versions or copies of
 * the package.
 */
export type PulledSubscription = {
  readonly name: string;
  readonly pubsub?: { readonly options?: object };
  on(event: string, listener: object): unknown;
  off(event: string, listener: object): unknown;
  open(): void;
  close(): Promise<unknown>;
  setOptions(options: object): void;
};

/** The members of a `Subscription` that are needed to read its settings. */
export type ReadSubscription = {
  readonly name: string;
  getMetadata(): Promise<readonly [SubscriptionMetadata, ...unknown[]]>;
};

type Maybe<T> = T | null | undefined;

export type SubscriptionMetadata = {
  readonly topic?: Maybe<string>;
  readonly filter?: Maybe<string>;
  readonly ackDeadlineSeconds?: Maybe<number>;
  readonly messageRetentionDuration?: unknown;
  readonly topicMessageRetentionDuration?: unknown;
  readonly retainAckedMessages?: Maybe<boolean>;
  readonly deadLetterPolicy?: Maybe<{
    readonly maxDeliveryAttempts?: Maybe<number>;
    readonly deadLetterTopic?: Maybe<string>;
  }>;
  readonly retryPolicy?: Maybe<{
    readonly minimumBackoff?: unknown;
    readonly maximumBackoff?: unknown;
  }>;
  readonly enableExactlyOnceDelivery?: Maybe<boolean>;
  readonly enableMessageOrdering?: Maybe<boolean>;
  readonly pushConfig?: Maybe<{
    readonly pushEndpoint?: Maybe<string>;
    readonly oidcToken?: Maybe<{
      readonly serviceAccountEmail?: Maybe<string>;
      readonly audience?: Maybe<string>;
    }>;
    readonly noWrapper?: Maybe<{ readonly writeMetadata?: Maybe<boolean> }>;
  }>;
};
