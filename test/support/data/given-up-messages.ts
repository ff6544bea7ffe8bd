import type { OutgoingMessage } from '../../../src/shared/core/message.ts';

/**
 * The attributes that Pub/Sub adds when it dead-letters a message after five deliveries from the
 * subscription of `testMessage`.
 */
export const policyAttributes = {
  CloudPubSubDeadLetterSourceDeliveryCount: '5',
  CloudPubSubDeadLetterSourceSubscription: 'test',
  CloudPubSubDeadLetterSourceSubscriptionProject: 'test',
  CloudPubSubDeadLetterSourceTopicPublishTime: '2026-01-01T00:00:00.000+00:00',
} as const;

/** A dead letter as forwarded by Pub/Sub's dead-letter policy. */
export const givenUp = (
  data: string,
  attributes: Readonly<Record<string, string>> = {},
): OutgoingMessage => ({
  data: Buffer.from(data),
  attributes: { ...attributes, ...policyAttributes },
});
