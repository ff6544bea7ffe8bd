import { until } from '../../support/time/until.ts';
import { confirm, type Stage } from '../stage.ts';

/**
 * Sends SIGKILL to a process of each service, or to two in a run of at least 1,000 orders, each in
 * the middle of some traffic.
 */
export async function kills(stage: Stage): Promise<void> {
  const services = [...Object.values(stage.services), ...stage.added];
  const targets = stage.isSmall ? services : [...services, ...services];
  for (const service of stage.shuffled(targets)) {
    const ready = () => service.instances().filter(({ isReady }) => isReady);
    await stage.until(`${service.name} is complete`, () => ready().length === service.count);
    const underWay = stage.customers.accepted.length + stage.orderCount / 250;
    const traffic = stage.traffic(2);
    await until('orders flow', () => stage.customers.accepted.length > underWay);
    const [victim] = stage.shuffled(ready());
    victim?.child.kill('SIGKILL');
    confirm((await victim?.ended) === 'SIGKILL', `a process of ${service.name} was killed`);
    stage.say(`killed ${victim?.name}`);
    await traffic;
  }
}
