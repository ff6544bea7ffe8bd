import { onTestFinished } from 'vitest';
import { startEmulator } from '../../src/entry/emulator.ts';
import { projectId } from './cases.ts';
import { connectClients } from './hooks/clients.ts';
import { pubsubHooks } from './hooks/pubsub.ts';
import { tasksHooks } from './hooks/tasks.ts';
import type { Cloud } from './provider/cloud.ts';
import type { Values } from './provider/values.ts';
import type { World } from './rules/world.ts';

/** An emulator with the applied topics, queues and subscriptions. Nothing is published to them. */
export async function emulatorWith(world: World, cloud: Cloud) {
  const emulator = await startEmulator();
  const clients = connectClients(emulator, projectId);
  onTestFinished(() => clients.close().finally(emulator.close));
  const hooks = { ...pubsubHooks(clients), ...tasksHooks(clients) };
  const push_config = [{ push_endpoint: 'http://127.0.0.1:1/' }];
  for (const [type, hook] of Object.entries(hooks))
    for (const { values } of world.all(type))
      await hook.create?.({ ...values, push_config } as Values, cloud);
  return emulator;
}
