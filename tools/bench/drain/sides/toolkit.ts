import { PubSub } from '@google-cloud/pubsub';
import { projectId } from '../../connect/sides.ts';
import { chunksOf, type Job, keyOf, positionOf } from '../backlog.ts';
import type { Side } from '../side.ts';
import type { Store } from '../stores.ts';

/** `connect` with default settings. `batch` also has a transaction, and `lease` has none. */
export const toolkit = <Transaction>(
  openStore: Store<Transaction>,
  mode: 'lease' | 'transaction' | 'batch',
  { isOrdered = false } = {},
): Side => ({
  isOrdered,

  async fill(target) {
    const pubsub = new PubSub({ projectId });
    const [topic] = await pubsub.createTopic(target.name);
    await topic.createSubscription(target.name);
    const store = await openStore(target);
    const ptk = await store.connect();
    const messageOf = (json: Job) => ({
      json,
      key: keyOf(target, json.id),
      ...(isOrdered && { stream: positionOf(target, json.id).stream }),
    });
    for (const jobs of chunksOf(target)) await ptk.publish(target.name, jobs.map(messageOf));
    await ptk.close();
    await Promise.all([store.close(), pubsub.close()]);
  },

  async work(target, onHandled) {
    const store = await openStore(target);
    const ptk = await store.connect();
    const handle = async (messages: readonly { json(): unknown }[], transaction?: Transaction) => {
      const ids = messages.map((message) => (message.json() as Job).id);
      await store.insert(ids, transaction);
      await onHandled(ids);
    };
    const { name } = target;
    if (mode === 'lease') await ptk.subscribe(name, (message) => handle([message]));
    else if (mode === 'transaction')
      await ptk.subscribe(name, (message, { transaction }) => handle([message], transaction), {
        transaction: true,
      });
    else
      await ptk.subscribe(name, (messages, { transaction }) => handle(messages, transaction), {
        transaction: true,
        batch: { size: 100, waitMs: 50 },
      });
    return () => ptk.close().then(store.close);
  },
});
