import type { FaultName } from './check.ts';
import { blockStream } from './incidents/bad-messages.ts';
import type { Stage } from './stage.ts';
import { idsIn, readTables } from './tables.ts';

// Each control damages the running shop so that one count of the check must be above 0.

const toolkit = 'npx pubsub-toolkit';
const block = (stage: Stage) => blockStream(stage, 'customer-0', () => 'unavailable');
const timesPaid = async (stage: Stage, id: string) =>
  (await idsIn(stage, 'payments')).filter((paid) => paid === id).length;

/** The operator skips a blocked order, instead of resuming it. */
async function skipOrder(stage: Stage) {
  const { finding, bad, next } = await block(stage);
  const skip = finding.otherCommands?.find(({ action }) => action === 'skip');
  await stage.operator.shell('billing', skip?.command ?? 'echo doctor offers no skip; false');
  await stage.until('the next order is paid', async () => (await timesPaid(stage, next.id)) > 0);
  return bad;
}

export const controls: Readonly<Record<FaultName, (stage: Stage) => Promise<unknown>>> = {
  lost: skipOrder,

  /** A replay handles paid orders again. */
  async duplicated(stage) {
    const [from, order] = [new Date().toISOString(), stage.newOrder()];
    await stage.customers.place(order);
    await stage.until('the order is paid', async () => (await timesPaid(stage, order.id)) > 0);
    await stage.operator.shell('billing', `${toolkit} subscriptions replay billing --from ${from}`);
    await stage.until('it is paid again', async () => (await timesPaid(stage, order.id)) > 1);
  },

  /** The skipped order is retried after its successor. */
  async outOfOrder(stage) {
    const { id } = await skipOrder(stage);
    await stage.operator.shell('billing', `${toolkit} dead-letters retry --consumer billing`);
    await stage.until('the skipped order is paid', async () => (await timesPaid(stage, id)) > 0);
  },

  /** Shipping is redeployed with a shorter delay than the customers were promised. */
  async early(stage) {
    const { shipping } = stage.services;
    await shipping.stop();
    await shipping.start(stage.current.folder, { REMINDER_DELAY_MS: '1' });
    const before = (await readTables(stage)).mails.length;
    await stage.traffic(50);
    const isReminded = async () => (await readTables(stage)).mails.length > before;
    await stage.until('a reminder is sent', isReminded);
  },

  /** Nobody resumes a blocked stream. */
  stuck: block,
};
