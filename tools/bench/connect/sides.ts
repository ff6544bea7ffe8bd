import { PubSub } from '@google-cloud/pubsub';
import { connect } from '../../../src/entry/index.ts';
import type { Job, Side } from './round.ts';

export const projectId = 'bench';

/** Google's client alone. Its default batch would wait for 10 ms. */
export const bareClient: Side = {
  isOrdered: false,
  async open(name, handle) {
    const pubsub = new PubSub({ projectId });
    await pubsub.createTopic(name);
    const topic = pubsub.topic(name, { batching: { maxMilliseconds: 1 } });
    const [subscription] = await topic.createSubscription(name);
    subscription.on('message', (message) => {
      handle(JSON.parse(message.data.toString()));
      message.ack();
    });
    return {
      send: (json) => topic.publishMessage({ json }),
      close: () => subscription.close().then(() => pubsub.close()),
    };
  },
};

/** `connect` with default settings. */
export const toolkit = ({ isOrdered = false }): Side => ({
  isOrdered,
  async open(name, handle) {
    const ptk = await connect({ projectId });
    await ptk.subscribe(name, (message) => handle(message.json() as Job), { topic: name });
    return {
      send: (job) =>
        ptk.publish(name, {
          key: `${name}-${job.index}`,
          json: job,
          ...(isOrdered && { stream: job.stream }),
        }),
      close: () => ptk.close(),
    };
  },
});
