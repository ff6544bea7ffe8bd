import { PubSub } from '@google-cloud/pubsub';

const dataset = process.argv[2];
const pubsub = new PubSub();
const topic = pubsub.topic('ptk-final', { messageOrdering: true });
for (const step of ['extract', 'load', 'announce'])
  await topic.publishMessage({
    json: { dataset, step },
    orderingKey: dataset,
    attributes: {
      'ptk-key': `${dataset}/${step}`,
      ...(step === 'load' && { 'ptk-delay-ms': '5000' }),
    },
  });
await pubsub.close();
