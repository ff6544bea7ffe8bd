import { createService } from '../../../examples/shop/local/service.ts';
import { confirm, type Stage } from '../stage.ts';

/** Deploys a fourth service, whose subscription must join the streams that are already running. */
export async function addSubscription(stage: Stage): Promise<void> {
  const { cloud, customers, databases, onLine } = stage;
  const { forService } = await cloud.apply({
    name: 'loyalty',
    subscriptions: { loyalty: { topic: 'orders' } },
    schema: 'ptk_billing',
  });
  // No order is in progress now, so the new loyalty service must award points for every later
  // order.
  stage.expected.pointsFrom = customers.accepted.length;
  const env = () => ({ ...forService, DATABASE_URL: databases.urlOf('billing') });
  const loyalty = createService({ name: 'loyalty', count: stage.isSmall ? 1 : 2, env, onLine });
  stage.added.push(loyalty);
  await Promise.all([stage.traffic(3), loyalty.start(stage.current.folder)]);

  const earlier = customers.accepted.slice(0, stage.expected.pointsFrom);
  const running = new Set(earlier.map(({ customer }) => customer));
  const later = customers.accepted.slice(earlier.length);
  confirm(
    later.some(({ customer }) => running.has(customer)),
    'the new subscription began in the middle of a stream',
  );
}
