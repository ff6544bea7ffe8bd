import type { Firestore } from '@google-cloud/firestore';
import type { Subscription } from '@google-cloud/pubsub';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { startPull } from '../../../src/low-level/pull.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import { system } from '../../../src/shared/core/time.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';

/** A message that arrives before its turn waits in this process. */
const early: NonNullable<FifoParts['early']> = 'park';
/** The Pub/Sub client's limit on outstanding messages. */
const outstanding = 1_000;

/** The toolkit's consumer, composed as a user would compose it. */
export function startConsumer(
  db: Firestore,
  subscription: Subscription,
  handle: (message: Pick<Message, 'attributes'>) => Promise<void>,
): { close(): Promise<void> } {
  const deadLetters = keptDeadLetters();
  const fifo = createFifo({
    consumer: 'bench',
    store: firestoreFifoStore(db, system.clock),
    system,
    log: silentLog,
    deadLetters,
    early,
    options: { holdMs: 30_000, holdMessages: outstanding, commitEvery: 1, maxAttempts: 1 },
  });
  return startPull({
    subscription,
    handle: fifo(handle),
    deadLetters,
    system,
    log: silentLog,
    options: { concurrency: outstanding },
  });
}
