import { PubSub } from '@google-cloud/pubsub';

const dataset = process.argv[2];
const pubsub = new PubSub();
for (const [index, step] of ['extract', 'load', 'announce'].entries())
  await pubsub.topic('ptk-delayed').publishMessage({
    json: { dataset, step },
    attributes: {
      'ptk-key': `${dataset}/${step}`,
      'ptk-stream': dataset,
      'ptk-seq': String(index + 1),
      'ptk-epoch': '1',
      ...(step === 'load' && { 'ptk-delay-ms': '5000' }),
    },
  });
await pubsub.close();
