import { ToolkitError } from '../shared/core/errors.ts';
import type { DeadLetters } from '../shared/core/ports.ts';
import { grpcCode } from '../shared/google/grpc.ts';
import { deadLetterTopic } from '../shared/transports/dead-letters.ts';
import type { Base } from './toolkit.ts';

/** The topic, and its subscription, that `connect` creates where it may and no other topic is named. */
const defaultTopic = 'dead-letters';

export const noTopic = 'there is no topic for dead letters; give connect deadLetterTopic';

/** Its cause says that a setting is in the way and no service is down, so that a failed release does not slow its whole queue. */
export class NoDeadLetterTopic extends ToolkitError {
  constructor(message: string) {
    super('SERVICE_UNAVAILABLE', message, { code: grpcCode.failedPrecondition });
  }
}

/** Refuses every dead letter, so that its message stays where it is: on its subscription, parked, or in its task. */
export const noDeadLetters: DeadLetters = {
  publish: async (_, { reason, detail }) => {
    throw new NoDeadLetterTopic(`the message can never be handled (${reason}: ${detail}), and ${noTopic}`);
  },
};

/**
 * Where a connection's dead letters go: to the topic that `connect` was given, else to the topic of the subscription's dead-letter policy, else
 * to a topic that is created with the first dead letter.
 */
export function deadLettersOf(
  { deadLetterTopic: given, publisher, resources, mayCreate }: Pick<Base, 'deadLetterTopic' | 'publisher' | 'resources' | 'mayCreate'>,
  policyTopic?: string,
): DeadLetters {
  const topic = given ?? policyTopic;
  if (topic !== undefined) return deadLetterTopic(publisher, topic);
  if (!mayCreate) return noDeadLetters;
  return {
    async publish(message, verdict) {
      await resources.subscription(defaultTopic, defaultTopic);
      await deadLetterTopic(publisher, defaultTopic).publish(message, verdict);
    },
  };
}
