import { expect, test } from 'vitest';
import { checkedConnect, checkedSubscribe } from '../../../src/connect/options.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test.each([
  [{ closeTimeoutMs: 2_000 }],
  [{ pull: { closeTimeoutMs: 2_000 } }],
  [{ closeTimeoutMs: 2_000, pull: { closeTimeoutMs: 2_000 } }],
])('with %j, closing a subscription aborts its handler after 2 seconds', async (options) => {
  const service = virtualService();
  const signals: AbortSignal[] = [];
  const subscription = await service.settled(
    service
      .start()
      .ptk.subscribe('orders', (_, { signal }) => new Promise(() => signals.push(signal)), options),
  );
  await service.deliver('orders', [{ data: Buffer.from('a'), attributes: { 'ptk-key': 'a' } }]);
  await service.advance(1_000);
  void subscription.close();
  await service.advance(1_999);
  expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
  await service.advance(1);
  expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
});

test('subscribe refuses a pull.closeTimeoutMs that differs from closeTimeoutMs', () => {
  expect(() =>
    checkedSubscribe('orders', { closeTimeoutMs: 0, pull: { closeTimeoutMs: 5 } }),
  ).toThrow('pull.closeTimeoutMs (5) overrides closeTimeoutMs (0); remove pull.closeTimeoutMs');
});

test.each(['pubsub', 'firestore'])('connect refuses emulator: true with a %s client', (name) => {
  const options = { [name]: { topic() {} } };
  checkedConnect(options);
  expect(() => checkedConnect({ ...options, emulator: true })).toThrow(
    `not redirect the ${name} client`,
  );
});

test.each([{ effects: 'external' }, { onOutage: 'closed' }] as const)(
  'subscribe refuses %j in shadow mode, which would ignore it',
  (options) => {
    checkedSubscribe('orders', options);
    expect(() => checkedSubscribe('orders', { ...options, shadow: true })).toThrow(
      'does not work with shadow: true',
    );
  },
);

test('a refused combination names the call that was made', () => {
  const options = { transaction: true, onOutage: 'open' } as const;
  expect(() => checkedSubscribe('orders', options, 'receive')).toThrow(/^receive: onOutage/);
});
