import { type Instance, ignoredSigterm } from '../../../examples/shop/local/service.ts';
import type { ServiceName } from '../operator.ts';
import { confirm, type Stage } from '../stage.ts';

const shippedCount = ({ cloud }: Stage) =>
  Object.keys(cloud.emulator.firestore.collection('parcels')).length;

/** Replaces the processes of 0.3.0 one by one, as docs/upgrading.md says, while orders flow. */
export async function upgrade(stage: Stage): Promise<void> {
  const { services, payments } = stage;
  // Billing serves no requests, so its work is counted at the payment API.
  const stopCounting = payments.inject((_order, caller) => {
    for (const one of services.billing.instances()) if (one.name === caller) one.served += 1;
    return undefined;
  });
  await stage.traffic(6);
  await stage.until('0.3.0 has shipped an order', () => shippedCount(stage) > 0);
  for (const name of stage.shuffled(['orders', 'billing', 'shipping'] as const))
    await upgradeService(stage, name);
  stopCounting();
}

async function upgradeService(stage: Stage, name: ServiceName): Promise<void> {
  const { operator, current } = stage;
  const service = stage.services[name];
  const [first, ...others] = service.instances();
  confirm(first?.folder !== current.folder && others.length > 0, `${name} runs 0.3.0`);
  const replace = async (old: Instance | undefined) => {
    await service.launch(current.folder);
    if (old) await service.retire(old);
    // A busy push receiver of version 0.3.0 may ignore SIGTERM, and is then killed. For any other
    // process, that is a failure.
    if (name === 'billing' || service.deaths.at(-1) !== ignoredSigterm) return;
    service.deaths.pop();
    stage.say(`${old?.name} of 0.3.0 ignored SIGTERM, and was killed`);
  };
  const migrate = async () => {
    if (name === 'shipping') return;
    const { command } = await operator.diagnose(name, 'a schema to migrate', (findings) =>
      findings.find(({ what }) => what.startsWith('schema ')),
    );
    const output = await operator.recover(`the upgrade of ${name}`, name, command);
    confirm(/was (updated|migrated)/.test(output), `0.3.0 had created the schema of ${name}`);
  };
  await Promise.all([stage.traffic(2), migrate().then(() => replace(first))]);

  const before = new Map(service.instances().map((one) => [one, one.served]));
  const hasWorked = (isNew: boolean) =>
    [...before].some(
      ([one, served]) => (one.folder === current.folder) === isNew && one.served > served,
    );
  await stage.traffic(3);
  await stage.until(`both versions of ${name} work`, async () => {
    if (hasWorked(true) && hasWorked(false)) return true;
    // In a small run, one version may have taken all the orders.
    if (shippedCount(stage) === stage.customers.accepted.length) await stage.traffic(1);
    return false;
  });

  const replaceOthers = async () => {
    for (const old of others) await replace(old);
  };
  await Promise.all([stage.traffic(1), replaceOthers()]);
  const isUpgraded = service.instances().every(({ folder }) => folder === current.folder);
  confirm(isUpgraded, `every process of ${name} was upgraded`);
  stage.say(`${name} is upgraded`);
}
