import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/emulator/core/faults.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { Options } from '../../../src/shared/core/options.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { fifoOptions } from '../../../src/shared/fifo/options.ts';
import type { FifoStore, Parked } from '../../../src/shared/fifo/store.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { seed as firstSeed, searchSize } from '../../support/runner/seed.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import { context, leaseMs, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const count = 8;
const ackDeadlineMs = 10_000;

/**
 * Simulates processes that interleave at every step of every call, and may die at any step. The
 * broker delivers at least once.
 */
function world(seed: number, options: Partial<Options<typeof fifoOptions>>) {
  const random = seededRandom(seed);
  const system = { ...manualSystem(), random };
  const records = memoryRecordStore<Cursor>(system.clock);
  const park = new Map<string, Parked>();
  const runs: number[] = [];
  const inFlight = new Set<number>();
  let together = 0;

  const process = (diesAtStep = Number.POSITIVE_INFINITY) => {
    let steps = 0;
    /** Resolves after a short random delay, or never if the process has died. */
    const step = () =>
      new Promise<void>((resolve) => {
        if (++steps < diesAtStep) system.clock.after(Math.floor(random() * 4), resolve);
      });
    const stepped = <A extends unknown[], T>(call: (...args: A) => Promise<T>) => {
      return async (...args: A): Promise<T> => {
        await step();
        const result = await call(...args);
        await step();
        return result;
      };
    };
    const base = memoryFifoStore(system.clock, records, park);
    const store: FifoStore = {
      ...base,
      get: stepped(base.get),
      put: stepped(base.put),
      park: stepped(base.park),
      unpark: stepped(base.unpark),
      lowest: stepped(base.lowest),
      ahead: stepped(base.ahead),
      look: stepped(base.look),
      beside: (change) => ({ get: stepped(base.get), put: stepped(base.beside(change).put) }),
    };
    const handle = async ({ attributes }: Message) => {
      const number = Number(attributes['ptk-seq']);
      inFlight.add(number);
      together = Math.max(together, inFlight.size);
      await step();
      runs.push(number);
      inFlight.delete(number);
      await step();
      if (random() < 0.1) throw new Error('not this time');
    };
    const parts = { consumer: 'c', store, system, log: silentLog, deadLetters: keptDeadLetters() };
    const deliver = connectFifo({ ...parts, options: { leaseMs, maxAttempts: 0, ...options } })(
      handle,
    );
    return { deliver, isDead: () => steps >= diesAtStep };
  };
  return { random, system, process, runs, park, records, most: () => together };
}

describe('fifo over three processes, shuffled and with copies', () => {
  // The number of seeds. Any 60 consecutive seeds cover every combination of the test's settings.
  const length = searchSize({ usual: 60, search: 600 });
  const seeds = Array.from({ length }, (_, index) => firstSeed + index);
  test.each(seeds)(
    'handles every message in order, and leaves nothing parked (seed %i)',
    async (seed) => {
      const holdMs = seed % 4 < 2 ? 0 : 400;
      const commitEvery = seed % 5 < 3 ? 1 : 3;
      const { random, system, process, runs, park, records, most } = world(seed, {
        holdMs,
        commitEvery,
      });
      const deaths = seed % 3;
      // With an odd seed, duplicates are redeliveries of one Pub/Sub message, so acking any of them
      // acks all. With an even seed, they are separate Pub/Sub messages.
      const areOneMessage = seed % 2 === 1;
      const acked = new Set<number>();
      const processes = Array.from({ length: 3 }, (_, index) =>
        process(index < deaths ? 1 + Math.floor(random() * 80) : undefined),
      );
      let waiting = Array.from({ length: count + 8 }, (_, index) =>
        index < count ? index + 1 : 1 + Math.floor(random() * count),
      );
      for (let rounds = 0; waiting.length > 0 && rounds < 60; rounds++) {
        const left = [...waiting];
        const shuffled = waiting.flatMap(() => left.splice(Math.floor(random() * left.length), 1));
        const again: number[] = [];
        const deliveries = shuffled.map(async (number) => {
          const taken = Math.floor(random() * 3);
          const { deliver } = processes[taken] ?? process();
          const unanswered = new Promise<'unanswered'>(
            (resolve) => void system.clock.after(ackDeadlineMs, () => resolve('unanswered')),
          );
          await new Promise<void>(
            (resolve) => void system.clock.after(Math.floor(random() * 30), resolve),
          );
          const answer = await Promise.race([deliver(numbered(number), context()), unanswered]);
          if (answer === 'unanswered' || answer.kind === 'nack') again.push(number);
          else acked.add(number);
        });
        const all = Promise.all(deliveries);
        await system.time.advance(ackDeadlineMs + 100);
        await all;
        processes.forEach(({ isDead }, index) => {
          if (isDead()) processes[index] = process();
        });
        waiting = areOneMessage ? again.filter((number) => !acked.has(number)) : again;
      }
      // One delivery of a message may be acked while another is still handling the stream. If that
      // handler then fails, Pub/Sub redelivers nothing, and only a call of `sweep` resumes the
      // stream.
      for (let sweeps = 0; areOneMessage && park.size > 0 && sweeps < 20; sweeps++) {
        const swept = process().deliver.sweep();
        await system.time.advance(60_000);
        await swept;
      }
      const numbers = Array.from({ length: count }, (_, index) => index + 1);
      expect(waiting).toEqual([]);
      expect([...new Set(runs)]).toEqual(numbers);
      // A message may rerun only within its uncommitted batch of up to `commitEvery` messages.
      const goesBack = (number: number, index: number) =>
        number < (runs[index - 1] ?? 0) - (commitEvery - 1);
      expect(runs.filter(goesBack)).toEqual([]);
      if (deaths === 0) expect(runs.toSorted((a, b) => a - b)).toEqual(runs);
      // Only obsolete duplicates may still be stored: one process stored them while another handled
      // the message.
      const swept = process().deliver.sweep('s');
      await system.time.advance(60_000);
      expect(await swept).toMatchObject({ run: 0, gaps: 0 });
      expect([...park.values()]).toEqual([]);
      expect((await records.get('c~s'))?.record).toMatchObject({ last: count, runId: '' });
      if (deaths === 0) expect(most()).toBe(1);
    },
  );
});
