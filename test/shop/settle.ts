import { subscriptionOf } from '../../examples/shop/local/cloud.ts';
import { until } from '../support/time/until.ts';
import { check } from './check.ts';
import type { Stage } from './stage.ts';
import { readTables } from './tables.ts';

const patienceMs = 180_000;

/**
 * Waits until every order is complete and every duplicate has been delivered, or until nothing has
 * changed for `patienceMs`. The final check then shows what is missing.
 * @param unpaid how many orders stay incomplete because of deliberate damage
 */
export async function settle(stage: Stage, unpaid: number): Promise<void> {
  const { pubsub } = stage.cloud.emulator;
  const names = [
    'billing',
    'paid-orders',
    'shipping',
    'reminders',
    ...stage.added.map(({ name }) => name),
  ];
  let last = { state: '', atMs: Date.now() };
  const isOver = async () => {
    const tables = await readTables(stage);
    const { lost, stuck } = check(tables, stage.expected);
    const backlog = names.reduce((sum, name) => sum + pubsub.backlog(subscriptionOf(name)), 0);
    const state = `${lost.length + stuck.length} orders unfinished, ${backlog} messages unacked`;
    if (state !== last.state) last = { state, atMs: Date.now() };
    // A cancelled reminder could still come until it is due.
    const lastMs = Math.max(...Object.values(tables.parcels).map((one) => one.shippedAtMs));
    if (Date.now() < lastMs + stage.expected.reminderDelayMs + 3_000) return false;
    if (lost.length + stuck.length <= unpaid && backlog === 0)
      return !stage.customers.isCollecting();
    if (Date.now() - last.atMs < patienceMs) return false;
    stage.say(`nothing has changed for ${patienceMs / 1_000} s: ${state}`);
    return true;
  };
  await until('the shop has settled', isOver, 1_800_000, 2_000);
}
