import type { FaultName } from './check.ts';
import { blockStream } from './incidents/bad-messages.ts';
import type { Stage } from './stage.ts';
import { idsIn, readTables } from './tables.ts';

// Controls prove that the final check can fail: each one damages the running shop on purpose, so
// that the check must report one kind of fault. A control that blocks a stream has its own
// customer, so that all controls can run in one shop.

const toolkit = 'npx pubsub-toolkit';
const block = (stage: Stage, customer: string) => blockStream(stage, customer, () => 'unavailable');
const timesPaid = async (stage: Stage, id: string) =>
  (await idsIn(stage, 'payments')).filter((paid) => paid === id).length;

/** The operator skips a blocked order, instead of resuming it. */
async function skipOrder(stage: Stage, customer: string) {
  const { finding, bad, next } = await block(stage, customer);
  const skip = finding.otherCommands?.find(({ action }) => action === 'skip');
  await stage.operator.shell('billing', skip?.command ?? 'echo doctor offers no skip; false');
  await stage.until('the next order is paid', async () => (await timesPaid(stage, next.id)) > 0);
  return bad;
}

/** How many orders stay unpaid after each kind of deliberate damage. */
export const unpaidAfter: Readonly<Partial<Record<FaultName, number>>> = { lost: 1, stuck: 2 };

/**
 * For each kind of fault, a function that causes it on purpose. They must run in this order,
 * because `outOfOrder` retries every dead letter, which would undo `lost`.
 */
export const controls: Readonly<Record<FaultName, (stage: Stage) => Promise<unknown>>> = {
  /** A replay handles paid orders again. */
  async duplicated(stage) {
    const [from, order] = [new Date().toISOString(), stage.newOrder()];
    await stage.customers.place(order);
    await stage.until('the order is paid', async () => (await timesPaid(stage, order.id)) > 0);
    await stage.operator.shell(
      'billing',
      `${toolkit} subscriptions replay billing --from ${from} --yes`,
    );
    await stage.until('it is paid again', async () => (await timesPaid(stage, order.id)) > 1);
  },

  /** The skipped order is retried after its successor. */
  async outOfOrder(stage) {
    const { id } = await skipOrder(stage, 'customer-reordered');
    await stage.operator.shell('billing', `${toolkit} dead-letters retry --consumer billing`);
    await stage.until('the skipped order is paid', async () => (await timesPaid(stage, id)) > 0);
  },

  /** Shipping is redeployed with a shorter delay than the customers were promised. */
  async early(stage) {
    const { shipping } = stage.services;
    await shipping.stop();
    const shippedBefore = (await readTables(stage)).parcels;
    await shipping.start(stage.current.folder, { REMINDER_DELAY_MS: '1' });
    await stage.traffic(50);
    const isReminded = async () =>
      (await readTables(stage)).mails.some(({ id }) => !shippedBefore[id]);
    await stage.until('a reminder is sent', isReminded);
  },

  lost: (stage) => skipOrder(stage, 'customer-skipped'),

  /** Nobody resumes a blocked stream. */
  stuck: (stage) => block(stage, 'customer-blocked'),
};
