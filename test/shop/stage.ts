import { seededRandom } from 'pubsub-toolkit/emulator';
import type { Service } from '../../examples/shop/local/service.ts';
import { type ShopPlan, startShop } from '../../examples/shop/local/shop.ts';
import { until } from '../support/time/until.ts';
import { createOperator } from './operator.ts';
import type { Project } from './packages.ts';
import { createPointsTable } from './tables.ts';

export type StageOptions = {
  readonly orders: number;
  readonly seed: number;
  readonly instances: ShopPlan['instances'];
  /**
   * The installation that the services start from. `current` is the one with today's version, which
   * the operator uses.
   */
  readonly first: Project;
  readonly current: Project;
  readonly say: (text: string) => void;
  readonly onLine: (instance: string, line: string) => void;
};

const reminderDelayMs = 20_000;
/** Only a hang takes this long. A killed process can hold Firestore's locks for a minute. */
const hangMs = 300_000;

/**
 * Starts the shop and its simulated operator, and records what the final check must know about the
 * incidents.
 */
export async function openStage(options: StageOptions) {
  const { orders, seed, instances, first, current, say, onLine } = options;
  const shop = await startShop({
    ...first,
    seed,
    faults: [
      { kind: 'duplicate', probability: 0.05 },
      { kind: 'reorder', probability: 0.05, delayMs: 1_000 },
      { kind: 'double-dispatch', probability: 0.05 },
    ],
    instances,
    customers: Math.max(5, Math.ceil(orders / 25)),
    ordersPerSecond: Math.max(10, orders / 160),
    reminderDelayMs,
    onLine,
  });
  await createPointsTable(shop);
  const random = seededRandom(seed + 3);
  const added: Service[] = [];
  let planned = 0;

  return {
    ...shop,
    orderCount: orders,
    /** A small run starts fewer processes. */
    isSmall: orders < 1_000,
    current,
    say,
    operator: createOperator(shop.environments, current, say),
    onLine,
    /** The services that were added later. They use billing's database. */
    added,
    expected: {
      accepted: shop.customers.accepted,
      rolledBack: new Set<string>(),
      pointsFrom: Number.POSITIVE_INFINITY,
      reminderDelayMs,
    },
    shuffled: <T>(items: readonly T[]): T[] =>
      items
        .map((item) => ({ item, rank: random() }))
        .sort((a, b) => a.rank - b.rank)
        .map(({ item }) => item),
    until: (what: string, condition: () => boolean | Promise<boolean>) =>
      until(what, condition, hangMs, 500),

    /** Places a percentage of all orders, or all that remain. */
    traffic(percent: number | 'rest'): Promise<void> {
      const count = percent === 'rest' ? orders - planned : Math.floor((orders * percent) / 100);
      planned += count;
      return shop.customers.placeMany(count);
    },
    /** Creates an order without placing it. The caller places it. */
    newOrder(customer?: string) {
      planned += 1;
      return shop.customers.newOrder(customer);
    },
  };
}

export type Stage = Awaited<ReturnType<typeof openStage>>;

/**
 * Checks that a simulated incident really had the effect that `what` describes.
 * @throws Error if `isSo` is false
 */
export function confirm(isSo: boolean, what: string): void {
  if (!isSo) throw new Error(`the run does not show that ${what}`);
}
