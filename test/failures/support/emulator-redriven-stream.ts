/**
 * Setup for redriving a stream. The sequencer, consumer, operator and Firestore client are real.
 * Emulated Firestore holds the stream. Cursors, dedup records and dead letters are in memory.
 */

import type { Time } from '../../../src/emulator/core/time.ts';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import type { RedriveParts } from '../../../src/operator/redrive/redrive.ts';
import { createSendNext } from '../../../src/operator/redrive/send-next.ts';
import { createFifoCommands } from '../../../src/operator/streams/commands.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import type { Databases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';
import { redriving } from './memory-redriving.ts';

/** The topic that `memoryLetters` reports for the subscription of `testMessage`. */
export const sourceTopic = 'projects/test/topics/source';

/**
 * Sets up a stream in Firestore, an operator, and an ordered, deduplicating consumer that fails the
 * messages listed in `broken`.
 */
export function redrivenStream(databases: Databases<Time>, broken: Set<string>) {
  const { publisher, streams, sequencer, relay, counter, entries } = sequencing(databases, system);
  const { letters, ask, told } = redriving();
  const ran: string[] = [];
  const store = memoryRecordStore<DedupRecord>(system.clock);
  const parts = { consumer: 'c', system, log: silentLog };
  const deadLetters = deadLetterTopic(letters.topic, 'dead');
  const fifoParts = { ...parts, store: memoryFifoStore(system.clock), deadLetters };
  const handle = createFifo({ ...fifoParts, options: { maxAttempts: 1 } })(
    createDedup({ ...parts, store })(async ({ data }) => {
      const text = Buffer.from(data).toString();
      if (broken.has(text)) throw new Error('not yet');
      ran.push(text);
    }),
  );
  /** Delivers all published messages to the consumer. */
  const deliver = async () => {
    const reasons: string[] = [];
    for (const { messageId, message } of publisher.published.splice(0)) {
      const { data, attributes } = message;
      const verdict = await handle(testMessage({ messageId, data, attributes }), {
        signal: new AbortController().signal,
      });
      reasons.push(verdict.reason);
    }
    return reasons;
  };
  const { publish } = sequencer();
  return {
    publisher,
    letters,
    told,
    ran,
    deliver,
    relay,
    counter,
    entries,
    publish: (...keys: string[]) =>
      Promise.all(keys.map((key) => publish(draft(key, { topic: sourceTopic })))),
    skip: (number: number) => createFifoCommands(fifoParts).skip('s', number),
    redrive: (more: Partial<RedriveParts> = {}) => {
      const sendNext = createSendNext({
        streams: streams(),
        publisher: more.publisher ?? publisher,
        system,
        log: silentLog,
      });
      return ask('accept-new', { store, system, publisher, sendNext, ...more });
    },
  };
}
