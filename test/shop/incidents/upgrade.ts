import { ignoredSigterm } from '../../../examples/shop/local/service.ts';
import type { ServiceName } from '../operator.ts';
import { confirm, type Stage } from '../stage.ts';

const shippedCount = ({ cloud }: Stage) =>
  Object.keys(cloud.emulator.firestore.collection('parcels')).length;

/**
 * Upgrades the shop from 0.3.0, while customers keep ordering. All old processes stop before a new
 * one starts, as docs/upgrading.md requires for so old a release.
 */
export async function upgrade(stage: Stage): Promise<void> {
  await stage.traffic(6);
  await stage.until('0.3.0 has shipped an order', () => shippedCount(stage) > 0);
  const names = stage.shuffled(['orders', 'billing', 'shipping'] as const);
  const replaceAll = async () => {
    for (const name of names) await stopOld(stage, name);
    for (const name of names) await startNew(stage, name);
  };
  await Promise.all([stage.traffic(18), replaceAll()]);
}

async function stopOld(stage: Stage, name: ServiceName): Promise<void> {
  const service = stage.services[name];
  const old = service.instances().filter(({ folder }) => folder !== stage.current.folder);
  confirm(old.length === service.count, `${name} runs 0.3.0`);
  await service.stop();
  // A busy push receiver of version 0.3.0 may ignore SIGTERM, and is then killed. For any other
  // process, that is a failure.
  while (name !== 'billing' && service.deaths.at(-1) === ignoredSigterm) {
    service.deaths.pop();
    stage.say(`a process of ${name} of 0.3.0 ignored SIGTERM, and was killed`);
  }
}

async function startNew(stage: Stage, name: ServiceName): Promise<void> {
  const { operator, services, current } = stage;
  if (name !== 'shipping') {
    const { command } = await operator.diagnose(name, 'a schema to migrate', (findings) =>
      findings.find(({ what }) => what.startsWith('schema ')),
    );
    const output = await operator.recover(`the upgrade of ${name}`, name, command);
    confirm(/was (updated|migrated)/.test(output), `0.3.0 had created the schema of ${name}`);
  }
  await services[name].start(current.folder);
  stage.say(`${name} is upgraded`);
}
