import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const invalidArgument = 3;
const handle = () => {};
const calls = {
  subscribe: (ptk: Toolkit, name: string) => ptk.subscribe(name, handle),
  receive: (ptk: Toolkit, name: string) => ptk.receive(name, handle, { token: 'platform' }),
  publish: (ptk: Toolkit, name: string) => ptk.publish(name, { text: 'a' }),
};

test.each([
  ['subscribe', 'my orders'],
  ['subscribe', 'projects/shop/topics/orders'],
  ['receive', 'ab'],
  ['receive', '1st-orders'],
] as const)('%s rejects the subscription name %j without a look-up', async (call, name) => {
  const { start, settled, lookUps } = virtualService();
  await expect(settled<unknown>(calls[call](start().ptk, name))).rejects.toMatchObject({
    code: 'INVALID_SETTINGS',
    message: `${call}: the subscription is "${name}"; it must be a subscription name: 3 to 255 letters, digits or -._~+%, the first a letter`,
  });
  expect(lookUps.names).toEqual([]);
});

test.each(['subscribe', 'receive', 'publish'] as const)(
  '%s reports a name that only the service rejects as an invalid setting',
  async (call) => {
    const { start, settled, lookUps } = virtualService();
    lookUps.failure = invalidArgument;
    await expect(settled<unknown>(calls[call](start().ptk, 'google-ads'))).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
      message: expect.stringMatching(/google-ads cannot be looked up: 3 refused.*start with goog/),
    });
  },
);

test('a subscription that the service rejects at its creation is an invalid setting', async () => {
  const duringCreation = () =>
    Promise.reject(Object.assign(new Error('3 invalid'), { code: invalidArgument }));
  const { start, settled } = virtualService({ duringCreation });
  await expect(
    settled(start({ create: true }).ptk.subscribe('orders', handle)),
  ).rejects.toMatchObject({
    code: 'INVALID_SETTINGS',
    message: expect.stringContaining('subscription orders cannot be created: 3 invalid'),
  });
});
