const { manualTime } = require('pubsub-toolkit/emulator');
const { useEmulator } = require('pubsub-toolkit/testing');

async function startApp(name) {
  const ptk = await require('pubsub-toolkit').connect();
  const handled = [];
  await ptk.subscribe(name, ({ key }) => handled.push(key), { topic: 'orders' });
  return { ptk, handled };
}

const atImport = startApp('billing');
const emulator = useEmulator({ beforeAll, afterEach, afterAll }, { time: manualTime() });
let perTest;
afterEach(() => perTest.ptk.close());
afterAll(async () => (await atImport).ptk.close());

test.each([false, true])('applications start clean; modules are reset: %s', async (isReset) => {
  if (isReset) jest.resetModules();
  perTest = await startApp('shipping');
  const apps = [await atImport, perTest];
  const taken = () => apps.map(({ handled }) => handled.splice(0));
  await perTest.ptk.publish('orders', [
    { key: 'now', json: {} },
    { key: 'later', json: {}, delayMs: 3_600_000 },
  ]);
  await emulator().ptk.settled();
  expect(taken()).toEqual([['now'], ['now']]);
  await emulator().time.advance(3_600_000);
  expect(taken()).toEqual([['later'], ['later']]);
});
