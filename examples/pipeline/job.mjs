import { PubSub } from '@google-cloud/pubsub';
import { createSequencer, system } from 'pubsub-toolkit';
import { firestoreClient } from 'pubsub-toolkit/firestore';
import { pubsubPublisher } from 'pubsub-toolkit/pubsub';
import { firestoreStreamStore } from 'pubsub-toolkit/streams';

export async function publishSteps(dataset, loadDelayMs) {
  const [db, pubsub] = [firestoreClient(), new PubSub()];
  const streams = firestoreStreamStore(db, system.clock);
  const log = { ...console, debug() {} };
  const sequencer = createSequencer({ streams, publisher: pubsubPublisher(pubsub), system, log });
  try {
    for (const step of ['extract', 'load', 'announce'])
      await sequencer.publish({
        topic: 'ptk-delayed',
        stream: dataset,
        key: `${dataset}/${step}`,
        json: { dataset, step },
        ...(step === 'load' && { delayMs: loadDelayMs }),
      });
  } finally {
    await sequencer.close().finally(() => Promise.all([pubsub.close(), db.terminate()]));
  }
}

if (import.meta.main) await publishSteps(process.argv[2], 5_000);
