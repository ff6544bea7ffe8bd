import type { v1 } from '@google-cloud/pubsub';

/** What is used of a `PubSub` of `@google-cloud/pubsub`: by shape, so that one of another version fits, or of a second copy of the package. */
export type PublishingClient = {
  readonly isOpen: boolean;
  readonly projectId: string;
  getClientAsync_(config: { readonly client: string }): Promise<object>;
};

/**
 * The generated client behind a `PubSub`, which shares its connection and credentials. Every public way to publish goes through `pubsub.request`,
 * which replaces `{{projectId}}` in a user's attributes, scans each body for it, and copies each message.
 */
export const publisherClientOf = (pubsub: PublishingClient): Promise<v1.PublisherClient> =>
  pubsub.getClientAsync_({ client: 'PublisherClient' }) as Promise<v1.PublisherClient>;
