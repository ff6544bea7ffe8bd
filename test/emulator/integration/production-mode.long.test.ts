import { expect, onTestFinished, test } from 'vitest';
import { type EmulatorOptions, startEmulator } from '../../../src/emulator/server.ts';

async function started(options: EmulatorOptions) {
  const emulator = await startEmulator(options);
  onTestFinished(() => emulator.close());
  return emulator;
}

test('production mode is strict, and names itself in the variables of the owner and of accounts', async () => {
  const emulator = await started({ production: true });
  const { env } = await emulator.account('app@shop.iam.gserviceaccount.com');
  expect([emulator.env.PTK_EMULATOR_MODE, env.PTK_EMULATOR_MODE]).toEqual([
    'production',
    'production',
  ]);
  const topics = await fetch(`http://${env.PUBSUB_EMULATOR_HOST}/v1/projects/shop/topics`);
  expect(topics.status).toBe(403);
});

test('strict mode alone sets no mode variable', async () => {
  expect((await started({ strict: true })).env).not.toHaveProperty('PTK_EMULATOR_MODE');
});

test.each<[object, string]>([
  [{ strict: false }, 'remove strict: false'],
  [{ pubsub: { ordering: 'strict' } }, "remove ordering: 'strict' or --ordering strict"],
  [{ pubsub: { exactlyOnce: 'clean' } }, "remove exactlyOnce: 'clean'"],
  [{ production: 'yes' }, 'production is "yes"; it must be true or false'],
])('production mode rejects %j', async (options, fix) => {
  await expect(started({ production: true, ...options })).rejects.toThrow(fix);
});
