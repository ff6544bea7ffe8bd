import type { Clock, Publisher } from '../core/ports.ts';
import { type Entry, headStartMs, isInHeadStart } from './decide.ts';

/** The streams and topics for which a process has written outbox entries. */
export type OwnOutbox = { hasStream(stream: string): boolean; hasTopic(topic: string): boolean };

export type HeadStart = ReturnType<typeof createHeadStart>;

/**
 * Leaves new entries to their writer if this process has never used their topic. They probably
 * belong to another service that shares the database: claiming them would delay that service, and
 * the publish would be denied.
 */
export function createHeadStart(own: OwnOutbox, clock: Pick<Clock, 'nowMs'>) {
  const relayedTopics = new Set<string>();
  let suspendedUntilMs = Number.NEGATIVE_INFINITY;
  return {
    /** For a handover: the process that published these entries so far has stopped. */
    suspend(): void {
      suspendedUntilMs = clock.nowMs() + headStartMs;
    },
    mayApplyTo: (stream: string): boolean => !own.hasStream(stream),
    appliesTo: (entry: Entry): boolean =>
      clock.nowMs() >= suspendedUntilMs &&
      !own.hasTopic(entry.topic) &&
      !relayedTopics.has(entry.topic) &&
      isInHeadStart(entry, clock.nowMs()),
    /** The publisher, with each topic that accepts a request recorded here. */
    observing: (publisher: Publisher): Publisher => ({
      async publish(topic, messages) {
        const messageIds = await publisher.publish(topic, messages);
        relayedTopics.add(topic);
        return messageIds;
      },
    }),
  };
}
