import { PubSub } from '@google-cloud/pubsub';
import { projectId } from '../../connect/sides.ts';
import { type Job, keyOf, positionOf } from '../backlog.ts';
import type { Side } from '../side.ts';
import type { Store } from '../stores.ts';
import type { Guard, Position } from './guards.ts';
import { toolkit } from './toolkit.ts';

/** Runs the work of each position after that of its predecessor. Sequences start at 1. */
function createSequencer() {
  const completions = new Map<string, PromiseWithResolvers<void>>();
  const completionOf = (id: string) => {
    const completion = completions.get(id) ?? Promise.withResolvers<void>();
    completions.set(id, completion);
    return completion;
  };
  return async ({ stream, sequence }: Position, work: () => unknown) => {
    if (sequence > 1) await completionOf(`${stream} ${sequence - 1}`).promise;
    await work();
    completionOf(`${stream} ${sequence}`).resolve();
  };
}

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
        await onHandled([id]);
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
