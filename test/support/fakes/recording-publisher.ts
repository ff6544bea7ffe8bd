import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import type { Publisher } from '../../../src/shared/core/ports.ts';

export type Published = {
  readonly topic: string;
  readonly messageId: string;
  readonly message: OutgoingMessage;
};

/**
 * A fake publisher that records every message in order. If `refusal` returns an error, the request
 * fails with that error.
 */
export type RecordingPublisher = Publisher & {
  readonly published: Published[];
  refusal: (topic: string, messages: readonly OutgoingMessage[]) => Error | undefined;
  /** The published sequence numbers of one stream, or of all streams. */
  numbers(stream?: string): number[];
};

export function recordingPublisher(): RecordingPublisher {
  const published: Published[] = [];
  const publisher: RecordingPublisher = {
    published,
    refusal: () => undefined,
    numbers: (stream) =>
      published
        .map(({ message }) => message.attributes)
        .filter((attributes) => stream === undefined || attributes['ptk-stream'] === stream)
        .map((attributes) => Number(attributes['ptk-seq'])),
    async publish(topic, messages) {
      const error = publisher.refusal(topic, messages);
      if (error) throw error;
      return messages.map((message) => {
        const messageId = `m${published.length + 1}`;
        published.push({ topic, messageId, message });
        return messageId;
      });
    },
  };
  return publisher;
}
