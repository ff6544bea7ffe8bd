import { PubSub } from '@google-cloud/pubsub';
import { createSequencer, type Guard, projectId } from '../../connect/sides.ts';
import { type Job, keyOf, positionOf } from '../backlog.ts';
import type { Side } from '../side.ts';
import type { Store } from '../stores.ts';
import { toolkit } from './toolkit.ts';

/** Google's client with default settings, and a guard against duplicates. */
export const minimal = <Transaction>(
  openStore: Store<Transaction>,
  openGuard: (url: string) => Promise<Guard<NoInfer<Transaction>>>,
  { isOrdered = false } = {},
): Side => ({
  isOrdered,
  fill: toolkit(openStore, 'lease').fill,

  async work(target, onHandled) {
    const [store, guard] = await Promise.all([openStore(target), openGuard(target.url)]);
    const pubsub = new PubSub({ projectId });
    const inOrder = createSequencer();
    const subscription = pubsub.subscription(target.name).on('message', async (message) => {
      const { id }: Job = JSON.parse(message.data.toString());
      const position = isOrdered ? positionOf(target, id) : undefined;
      const handle = async (transaction?: Transaction) => {
        await store.insert([id], transaction);
        onHandled([id]);
      };
      const once = () => guard.once(keyOf(target, id), handle, position);
      await (position ? inOrder(position, once) : once());
      message.ack();
    });
    return async () => {
      await subscription.close();
      await Promise.all([pubsub.close(), guard.close(), store.close()]);
    };
  },
});
