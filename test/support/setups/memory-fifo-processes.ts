/**
 * Setup for ordering tests. Each simulated process has a real `connectFifo`, and the operator's
 * commands are real. Stream positions, waiting messages and dead letters are kept in memory. The
 * test advances the clock, and no real process is started.
 */

import { createFifoCommands } from '../../../src/operator/streams/commands.ts';
import type { FifoCommandParts } from '../../../src/operator/streams/context.ts';
import type { DeliveryContext, Handler, Verdict } from '../../../src/shared/core/delivery.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import type { FifoStore, Parked } from '../../../src/shared/fifo/store.ts';
import { keptDeadLetters, silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { silentStore } from '../fakes/faulty-store.ts';
import { manualSystem } from '../time/manual-system.ts';
import { type ConnectFifoParts, connectFifo } from './connect-fifo.ts';
import { keptMeter } from './memory-dedup-workers.ts';

export const leaseMs = 3_000;

/** How long `connect` lets a stream wait after this many failed attempts. */
export const backOffMs = (attempts: number) => 1_000 * 2 ** (attempts - 1);

/** Message n of stream `s`, with epoch 100 and key `k<n>`. */
export const numbered = (sequence: number, attributes: Record<string, string> = {}): Message =>
  testMessage({
    messageId: `m${sequence}`,
    attributes: {
      'ptk-stream': 's',
      'ptk-seq': `${sequence}`,
      'ptk-epoch': '100',
      'ptk-key': `k${sequence}`,
      ...attributes,
    },
  });

export const context = () => ({ signal: new AbortController().signal });

/** The context of a delivery from a pull with this concurrency. */
export const pulledContext = (places: number): DeliveryContext => ({ ...context(), places });

/**
 * A handler that records the sequence number of each run. Successive runs return or throw the given
 * `answers`, and later runs return nothing.
 */
export function recording(...answers: (Error | Verdict)[]): Handler & { readonly runs: number[] } {
  const runs: number[] = [];
  const handle = async ({ attributes }: Message) => {
    runs.push(Number(attributes['ptk-seq']));
    const answer = answers.shift();
    if (answer instanceof Error) throw answer;
    return answer;
  };
  return Object.assign(handle, { runs });
}

type ProcessParts = Partial<Omit<ConnectFifoParts, 'store'>> & {
  readonly store?: RecordStore<Cursor>;
  /** Replaces the store's `park` method, which saves a message until its turn in the stream. */
  readonly park?: FifoStore['park'];
  /**
   * Overrides the store's `look`, which reads a stream's position and a stored message. Return
   * `undefined` to use the real result.
   */
  readonly look?: (
    ...args: Parameters<FifoStore['look']>
  ) => ReturnType<FifoStore['look']> | undefined;
  /**
   * Simulates a crash: after it first takes a stream's lease, the process no longer reaches the
   * store.
   */
  readonly dies?: boolean;
};

/**
 * Simulates a process that is killed once its handler starts: later writes never reach the store.
 */
export function dying(records: RecordStore<Cursor>): RecordStore<Cursor> {
  const silent = silentStore<Cursor>();
  let claims = 0;
  return {
    get: records.get,
    put: (...args) =>
      ++claims === 1 || (claims === 2 && args[1].phase?.name === 'isolated')
        ? records.put(...args)
        : silent.put(...args),
  };
}

/**
 * Makes a store use the given `park` function to save waiting messages, both on their own and
 * together with a write of the stream's position.
 */
function withPark(store: FifoStore, park = store.park): FifoStore {
  const beside: FifoStore['beside'] = (change) => ({
    ...store.beside(change),
    async put(...args) {
      if (change.park && park !== store.park) await park(change.park);
      return store.beside(change).put(...args);
    },
  });
  return { ...store, park, beside };
}

/**
 * Creates simulated consumer processes that share one store of stream positions and waiting
 * messages, but no in-process state. By default, a message that arrives before its turn is nacked.
 */
export function fifoProcesses(early: FifoParts['early'] = 'nack') {
  const system = manualSystem();
  const records = memoryRecordStore<Cursor>(system.clock);
  const deadLetters = keptDeadLetters();
  const park = new Map<string, Parked>();
  const meter = keptMeter();
  const logged: { level: string; text: string; fields: object }[] = [];
  const log = {
    ...silentLog,
    error: (fields: object, text: string) => void logged.push({ level: 'error', text, fields }),
  };
  const process = ({
    options,
    store = records,
    park: ownPark,
    look,
    dies = false,
    ...parts
  }: ProcessParts = {}) => {
    const base = withPark(
      memoryFifoStore(system.clock, dies ? dying(store) : store, park),
      ownPark,
    );
    return connectFifo({
      consumer: 'c',
      store: { ...base, look: (...args) => look?.(...args) ?? base.look(...args) },
      system,
      log,
      meter,
      early,
      deadLetters,
      options: { leaseMs, storeTimeoutMs: 1_000, ...options },
      ...parts,
    });
  };
  const cursor = async () => (await records.get('c~s'))?.record;
  const store = memoryFifoStore(system.clock, records, park);
  const commands = (parts: Partial<FifoCommandParts> = {}) =>
    createFifoCommands({ consumer: 'c', store, system, log, deadLetters, ...parts });
  const parked = () => [...park.values()].map(({ seq }) => seq).sort((a, b) => a - b);
  return { system, records, store, deadLetters, process, cursor, commands, parked, meter, logged };
}
