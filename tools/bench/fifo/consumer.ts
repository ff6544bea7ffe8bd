import type { Firestore } from '@google-cloud/firestore';
import type { Subscription } from '@google-cloud/pubsub';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { startPull } from '../../../src/low-level/pull.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import { system } from '../../../src/shared/core/time.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';

/** What comes early waits in this process until its turn. */
const early: NonNullable<FifoParts['early']> = 'park';
/** As many as the Pub/Sub client has outstanding at most. */
const outstanding = 1_000;

/** Our consumer as a user composes it. */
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
