import { ToolkitError } from '../shared/core/errors.ts';
import type { DeadLetters } from '../shared/core/ports.ts';
import { grpcCode } from '../shared/google/grpc.ts';
import { deadLetterTopic, rejectedDeadLetters } from '../shared/transports/dead-letters.ts';
import type { Context } from './context.ts';

/** The topic, and its subscription, that a runtime creates if it may and no other topic is known. */
export const defaultDeadLetterTopic = 'dead-letters';

export const noTopic = 'there is no topic for dead letters; give connect deadLetterTopic';

/** Its cause says that a setting is missing and no service is down, so that a failed release does not slow its whole queue. */
export class NoDeadLetterTopic extends ToolkitError {
  constructor(message: string) {
    super('SERVICE_UNAVAILABLE', message, { code: grpcCode.failedPrecondition });
  }
}

export type DeadLetterRoute = DeadLetters & {
  /** The topic, unless it is created with the first dead letter or there is none. */
  readonly topic?: string;
  /** Every dead letter is refused, so its message stays where it is: on its subscription, parked, or in its task. */
  readonly refuses?: true;
};

/**
 * Decides where dead letters go: to the configured topic, else to the topic of the subscription's dead-letter policy, else to a topic that is
 * created with the first dead letter. Without any of these the preset says whether the message is dropped or kept.
 */
export function deadLettersOf(
  { config, publisher, resources, log }: Pick<Context, 'config' | 'publisher' | 'resources' | 'log'>,
  policyTopic?: string,
): DeadLetterRoute {
  const topic = config.deadLetterTopic ?? policyTopic;
  if (topic !== undefined) return { ...deadLetterTopic(publisher, topic), topic };
  if (config.mayCreate)
    return {
      async publish(message, verdict) {
        await resources.subscription(defaultDeadLetterTopic, defaultDeadLetterTopic);
        await deadLetterTopic(publisher, defaultDeadLetterTopic).publish(message, verdict);
      },
    };
  if (config.preset.withoutDeadLetterTopic === 'drop') return rejectedDeadLetters(log);
  return {
    refuses: true,
    async publish(_, { reason, detail }) {
      throw new NoDeadLetterTopic(`the message can never be handled (${reason}: ${detail}), and ${noTopic}`);
    },
  };
}
