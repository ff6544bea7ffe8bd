import { confirm, type Stage } from '../stage.ts';

/** Sends SIGKILL to two processes of each service, each in the middle of some traffic. */
export async function kills(stage: Stage): Promise<void> {
  const services = [...Object.values(stage.services), ...stage.added];
  for (const service of stage.shuffled([...services, ...services])) {
    const ready = () => service.instances().filter(({ isReady }) => isReady);
    await stage.until(`${service.name} is complete`, () => ready().length === service.count);
    const before = stage.customers.accepted.length;
    const traffic = stage.traffic(2);
    await Promise.race([
      traffic,
      stage.until('orders flow', () => stage.customers.accepted.length > before + 20),
    ]);
    const [victim] = stage.shuffled(ready());
    victim?.child.kill('SIGKILL');
    confirm((await victim?.ended) === 'SIGKILL', `a process of ${service.name} was killed`);
    stage.say(`killed ${victim?.name}`);
    await traffic;
  }
}
