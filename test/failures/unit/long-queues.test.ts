import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const minute = 60_000;

/** The first of `length` messages with one ordering key fails every ten minutes, until it is fixed. */
async function failingQueue(length: number) {
  const service = virtualService({ ordering: true });
  const state = { isFixed: false, writes: 0, handled: [] as string[] };
  service.documents.onCommit('ptk-retries', () => void state.writes++);
  const start = async () => {
    const worker = service.start();
    const handle = ({ key }: { key: string }) => {
      if (!state.isFixed) throw new Error('down');
      state.handled.push(key);
    };
    const retry = { attempts: 100, minMs: 10 * minute, maxMs: 10 * minute };
    await service.settled(worker.ptk.subscribe('orders', handle, { retry }));
    return worker;
  };
  const worker = await start();
  const keys = Array.from({ length }, (_, index) => `m${index}`);
  const messageOf = (key: string) => ({
    data: new Uint8Array(1),
    attributes: { 'ptk-key': key },
    orderingKey: 'k',
  });
  await service.deliver('orders', keys.map(messageOf));
  await service.advance(25 * minute);
  return { service, state, keys, worker, start };
}

test('an attempt writes as much with a long queue behind it as with a short one', async () => {
  const writesWith = async (length: number) => {
    const { service, state } = await failingQueue(length);
    state.writes = 0;
    await service.advance(60 * minute);
    return state.writes;
  };
  const short = await writesWith(6);
  expect(short).toBeGreaterThan(0);
  expect(await writesWith(100)).toBe(short);
});

test('a long queue continues within minutes if its worker dies between two messages', async () => {
  const { service, state, keys, worker, start } = await failingQueue(30);
  const stored = () => service.documents.collections.get('ptk-retries')?.size;
  worker.afterCall = () => {
    worker.isDead ||= stored() === 15;
  };
  state.isFixed = true;
  while (!worker.isDead) await service.advance(minute);
  expect(state.handled).toEqual(keys.slice(0, 15));
  await start();
  await service.advance(12 * minute);
  expect(state.handled).toEqual(keys);
});
