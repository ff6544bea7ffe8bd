import type { StandardSchema } from '../../src/entry/index.ts';
import type { Cell } from './cells.ts';
import type { Call, Consumer, Handle } from './consumer.ts';

export type Row = {
  readonly title: string;
  /**
   * Limits this test case to the configurations that have the feature under test. Do not use it to
   * hide a configuration in which the test fails.
   */
  readonly where?: (cell: Cell) => boolean;
  /** Moves this test case from `npm test` to a slower test tier, to keep `npm test` short. */
  readonly tier?: 'long' | 'release';
  /** For a slow test case: runs it only with this store, except in `npm run test:search`. */
  readonly usualStore?: Cell['store'];
  /**
   * Describes the unfinished messages or problems that this test case leaves behind on purpose. If
   * this is not set, the test case must leave none, except for the dead letters that it lists in
   * its last call of `expectResult`.
   */
  readonly leaves?: string;
  run(consumer: Consumer): Promise<void>;
};

export const second = 1_000;
export const minute = 60 * second;
export const abc = ['a', 'b', 'c'];
/** Each back-off is 20 seconds. */
export const threeAttempts = { retry: { attempts: 3, minMs: 20 * second, maxMs: 20 * second } };
/**
 * Options under which only full batches start by themselves. A smaller batch starts only when the
 * test calls `settled`, or a helper that does.
 */
export const fullBatchesOf = (size: number) => ({
  ...threeAttempts,
  batch: { size, waitMs: 10 * minute },
});

export const fail = () => Promise.reject(new RangeError('failed on purpose'));
/**
 * Wraps a handler so that it runs only for calls that include the message `b`. Other calls succeed.
 */
export const onB =
  (handle: Handle): Handle =>
  (call) =>
    call.names.includes('b') ? handle(call) : undefined;
/**
 * Which of the messages `a`, `b` and `c` are handled while `b` waits: with ordering, `c` waits too.
 */
export const whileBWaits = ({ order }: Cell) => (order === 'plain' ? ['a', 'c'] : ['a']);
/**
 * Whether messages of one group reliably fill a batch in this configuration. A batch holds only one
 * message for each ordering key, and pushed messages of one stream share a batch only if they
 * arrive together.
 */
export const oneGroupFillsBatch = ({ order, transport }: Cell) =>
  order === 'plain' || (order === 'stream' && transport === 'pull');
export const waitsBetween = (calls: readonly Call[]) =>
  calls.slice(1).map(({ atMs }, index) => atMs - Number(calls[index]?.atMs));

export const inTransaction = ({ transaction }: Cell) => transaction;
export const isOrdered = ({ order }: Cell) => order !== 'plain';
export const hasNoStream = ({ order }: Cell) => order !== 'stream';
export const usesPool = ({ store, transaction }: Cell) => store === 'postgres' && transaction;

/**
 * Options that dead-letter a message after this many attempts, 20 seconds apart, even in a stream.
 */
export const deadAfter = (attempts: number) =>
  ({ retry: { ...threeAttempts.retry, attempts }, fifo: { onPoison: 'deadLetter' } }) as const;
/** Messages that share no stream or ordering key. */
export const unrelated = (...names: string[]) => names.map((name) => ({ name, group: name }));
/**
 * If the configuration uses batches, options that give each handler call exactly `size` messages.
 */
export const batchesOf = (size: number, { batch }: Cell) =>
  batch ? { batch: fullBatchesOf(size).batch } : {};
export const namesIn = (calls: readonly Call[]) => calls.flatMap(({ names }) => names);

/** A handler that does some I/O, and the highest number of its calls that ran at once. */
export function countingOverlap(work: () => Promise<unknown>) {
  let running = 0;
  let most = 0;
  return {
    mostAtOnce: () => most,
    async handle() {
      most = Math.max(most, ++running);
      await work();
      running -= 1;
    },
  };
}

/**
 * A Postgres pool size that allows one handler at a time, because the toolkit keeps one connection
 * free of handlers.
 */
export const oneHandlerPool = 2;
export const anyJson: StandardSchema<unknown, unknown> = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) },
};
