import type { OutgoingMessage } from '../../../src/shared/core/message.ts';

/**
 * What Pub/Sub adds to a message that it gives up, after five deliveries from the subscription of
 * `testMessage`.
 */
export const policyAttributes = {
  CloudPubSubDeadLetterSourceDeliveryCount: '5',
  CloudPubSubDeadLetterSourceSubscription: 'test',
  CloudPubSubDeadLetterSourceSubscriptionProject: 'test',
  CloudPubSubDeadLetterSourceTopicPublishTime: '2026-01-01T00:00:00.000+00:00',
} as const;

/** A dead letter as Pub/Sub's own policy makes it. */
export const givenUp = (
  data: string,
  attributes: Readonly<Record<string, string>> = {},
): OutgoingMessage => ({
  data: Buffer.from(data),
  attributes: { ...attributes, ...policyAttributes },
});
