import { describe, expect, test } from 'vitest';
import type { Delivered } from '../../../src/entry/index.ts';
import { collected } from '../../support/data/collected.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const handlerMs = 5_000;
const leaseMs = 60_000;
const count = 12;
const hang = () => new Promise<void>(() => {});
const keysOf = (kind: string) => Array.from({ length: count }, (_, index) => `${kind}-${index}`);
const runAgain = { effects: 'external', reconcile: async () => 'runAgain' };

describe.each([
  { isStream: false, mode: { concurrency: count } },
  { isStream: false, mode: { concurrency: count, retry: { attempts: 2 } } },
  { isStream: true, mode: { concurrency: count, retry: { attempts: 2 }, transaction: true } },
  { isStream: false, mode: { concurrency: 1, batch: { size: count } } },
  { isStream: false, mode: { concurrency: 1, batch: { size: count }, ...runAgain } },
  { isStream: true, mode: { concurrency: 1, batch: { size: count }, transaction: true } },
])('%j', ({ isStream, mode }) => {
  function fleet() {
    const service = virtualService({ redeliverMs: 1_000 });
    const done: string[] = [];
    const options = {
      retry: { attempts: 3 },
      fifo: { startAt: 1, onPoison: 'deadLetter' },
      ...mode,
    };
    const publish = (keys: string[]) =>
      service.deliver(
        'jobs',
        keys.map((key) => {
          const position = { 'ptk-stream': key, 'ptk-seq': '1', 'ptk-epoch': '1' };
          return {
            data: Buffer.from(key),
            attributes: { 'ptk-key': key, ...(isStream && position) },
          };
        }),
      );
    /** Starts a worker, which gets the unacked messages. The message `poison` crashes the worker. */
    const start = async () => {
      const worker = service.start();
      const handle = async (input: Delivered | Delivered[]) => {
        const keys = [input].flat().map(({ key }) => key);
        await service.pause(handlerMs / 2);
        worker.isDead ||= keys.includes('poison');
        await service.pause(handlerMs / 2);
        if (worker.isDead) await hang();
        done.push(...keys);
      };
      await service.settled(worker.ptk.subscribe('jobs', handle, options as never));
      service.redeliver();
      return worker;
    };
    const killWhileRunning = async (keys: string[]) => {
      const worker = await start();
      await publish(keys);
      await service.advance(handlerMs / 2);
      worker.isDead = true;
      await service.advance(leaseMs);
    };
    return { service, done, publish, start, killWhileRunning };
  }

  test('after one crash, all interrupted messages rerun concurrently', async () => {
    const { service, done, start, killWhileRunning } = fleet();
    await killWhileRunning(keysOf('old'));
    await start();
    await service.advance(1.5 * handlerMs);
    expect(done.sort()).toEqual(keysOf('old').sort());
  });

  test('after two kills, suspects run one at a time, and new messages do not wait for them', async () => {
    const { service, done, publish, start, killWhileRunning } = fleet();
    await killWhileRunning(keysOf('old'));
    await killWhileRunning([]);
    await start();
    await service.advance(1_000);
    await publish(keysOf('new'));
    await service.advance(2.25 * handlerMs);
    expect(done).toEqual(expect.arrayContaining(keysOf('new')));
    expect(done.length).toBeLessThanOrEqual(count + 2);
    await service.advance(3 * count * handlerMs);
    expect(done.sort()).toEqual([...keysOf('new'), ...keysOf('old')].sort());
  });

  test('only the message that crashes every worker becomes a dead letter', async () => {
    const { service, done, publish, start } = fleet();
    const healthy = keysOf('old').slice(0, 4);
    let worker = await start();
    await publish(healthy.toSpliced(2, 0, 'poison'));
    for (let restarts = 0; restarts < 6; restarts++) {
      await service.advance(2 * leaseMs);
      if (worker.isDead) worker = await start();
    }
    expect(done.sort()).toEqual(healthy);
    const letters = await service.settled(collected(service.start().ptk.deadLetters.list()));
    expect(letters).toMatchObject([{ key: 'poison', reason: 'attempts' }]);
  });
});
