const { manualTime } = require('pubsub-toolkit/emulator');
const { underFaults, useEmulator } = require('pubsub-toolkit/testing');

const emulator = useEmulator({ beforeAll, afterEach, afterAll }, { time: manualTime() });

test('every entry point loads', () => {
  const { exports: entries } = JSON.parse(
    require('node:fs').readFileSync('node_modules/pubsub-toolkit/package.json', 'utf8'),
  );
  for (const entry of Object.keys(entries))
    expect(Object.keys(require(`pubsub-toolkit${entry.slice(1)}`))).not.toEqual([]);
});

test('once, in order and later, in a transaction', async () => {
  const { ptk, time, firestore } = emulator();
  const seen = [];
  const handle = (message, { transaction }) => {
    seen.push(message.json());
    transaction.set(ptk.firestore.doc('orders/17'), message.json());
  };
  await ptk.subscribe('orders', handle, { transaction: true });
  for (const n of [1, 1, 2])
    await ptk.publish('orders', { key: `17/${n}`, stream: 'order-17', json: { n } });
  await ptk.publish('orders', {
    key: '17/3',
    stream: 'order-17',
    json: { n: 3 },
    deliverAt: new Date(time.nowMs() + 86_400_000),
  });
  await ptk.settled();
  expect(seen).toStrictEqual([{ n: 1 }, { n: 2 }]);
  await time.advance(86_400_000);
  expect(firestore.document('orders/17')).toBeDefined();
  expect(seen).toHaveLength(3);
});

test('underFaults names the seed', async () => {
  const scenario = async (ptk) => {
    const charge = jest.fn();
    await ptk.subscribe('orders', charge);
    await ptk.publish('orders', { key: 'a', json: {} });
    await ptk.settled();
    expect(charge).toHaveBeenCalledTimes(1);
  };
  await expect(underFaults(scenario)).rejects.toThrow('at seed 1');
});
