import { deadLetterCopies } from '../shared/backends/transports/dead-letters.ts';
import { checkParts } from '../shared/core/guards.ts';
import type { DeadLetters, Publisher } from '../shared/core/ports.ts';

/**
 * Publishes dead letters to a topic: `deadLetterTopic(publisher, 'orders-dead')`. Each is the
 * original message plus attributes for the reason and source. Attributes and ordering keys that
 * exceed Pub/Sub's limits, as is possible for messages from a task or the delay ledger, are
 * truncated, and the detail attribute reports it.
 */
export function deadLetterTopic(publisher: Publisher, topic: string): DeadLetters {
  checkParts('deadLetterTopic', { publisher, topic }, { publisher: 'publisher', topic: 'name' });
  return deadLetterCopies(publisher, topic);
}
