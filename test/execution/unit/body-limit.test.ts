import { expect, test, vi } from 'vitest';
import { createPushSlots } from '../../../src/shared/backends/transports/push-slots.ts';
import type { PayloadStore } from '../../../src/shared/core/ports.ts';
import { createBodyLimit } from '../../../src/shared/execution/scheduling/body-limit.ts';
import {
  createLeasedRunner,
  type LeasedRecords,
} from '../../../src/shared/execution/scheduling/leased-runner.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));

function limited() {
  const loaded: string[] = [];
  const get: PayloadStore['get'] = async ({ id }) => void loaded.push(id);
  const limit = createBodyLimit({ get, put: async () => {}, remove: async () => {} }, 10);
  const load = (id: string, bytes: number) => {
    const share = limit.share();
    const read = () => share.payloads.get({ id, bytes, sha256: '' });
    return { ...share, read, first: read() };
  };
  return { loaded, limit, load };
}

test('bodies load in order within the byte limit, and a run can reload its own body', async () => {
  const { loaded, load } = limited();
  const [a, b] = [load('a', 6), load('b', 20), load('c', 1)];
  await a.first;
  await a.read();
  expect(loaded).toEqual(['a', 'a']);
  a.release();
  await turn();
  expect(loaded).toEqual(['a', 'a', 'b']);
  b.release();
  await turn();
  expect(loaded).toEqual(['a', 'a', 'b', 'c']);
});

test('close rejects loads that wait for memory', async () => {
  const { limit, load } = limited();
  const [, b] = [load('a', 6), load('b', 6)];
  limit.close();
  await expect(b.first).rejects.toThrow('closing');
  await expect(load('c', 6).first).rejects.toThrow('closing');
});

test('a claim that loads a body and starts no run frees its room', async () => {
  const claim: LeasedRecords['claim'] = async (id, { payloads }) => {
    await payloads.get({ id, bytes: 100_000_000, sha256: '' });
    return true;
  };
  const get = vi.fn(async () => undefined);
  const records = { system: manualSystem(), claim, payloads: { get } };
  const { clock } = records.system;
  const slots = createPushSlots(1, clock);
  const runner = createLeasedRunner(records as unknown as LeasedRecords, {
    inRequest: slots.inPass,
  });
  for (const id of ['a', 'b']) void slots.inPass((scope) => runner.begin(id, scope).ended);
  await turn();
  expect(get).toHaveBeenCalledTimes(2);
});
