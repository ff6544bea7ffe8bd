import type { StandardSchema } from '../../src/entry/index.ts';
import type { Cell } from './cells.ts';
import type { Call, Consumer, Handle } from './consumer.ts';

export type Row = {
  readonly title: string;
  /** Limits the row to the cells that have the feature. Do not use it to hide a cell that fails. */
  readonly where?: (cell: Cell) => boolean;
  /** Moves the row out of `npm test`, to keep that short. */
  readonly tier?: 'long' | 'release';
  /** Outside a search, an expensive row runs only in a cell of this store. */
  readonly usualStore?: Cell['store'];
  /**
   * Describes what the row leaves in its subscriptions on purpose. Without it, the row must leave no
   * backlog and no problem, except for the dead letters that its last `expectResult` names.
   */
  readonly leaves?: string;
  run(consumer: Consumer): Promise<void>;
};

export const second = 1_000;
export const minute = 60 * second;
export const abc = ['a', 'b', 'c'];
/** Each back-off is 20 seconds. */
export const threeAttempts = { retry: { attempts: 3, minMs: 20 * second, maxMs: 20 * second } };
/** A smaller batch starts only when the row waits for the work that is due. */
export const fullBatchesOf = (size: number) => ({
  ...threeAttempts,
  batch: { size, waitMs: 10 * minute },
});

export const fail = () => Promise.reject(new RangeError('failed on purpose'));
/** Calls without the message `b` succeed. */
export const onB =
  (handle: Handle): Handle =>
  (call) =>
    call.names.includes('b') ? handle(call) : undefined;
/** Of `a`, `b` and `c`, the messages that are handled while `b` waits. */
export const whileBWaits = ({ order }: Cell) => (order === 'plain' ? ['a', 'c'] : ['a']);
/**
 * A batch holds only one message of an ordering key, and the pushes of one stream share a batch
 * only if they arrive together.
 */
export const oneGroupFillsBatch = ({ order, transport }: Cell) =>
  order === 'plain' || (order === 'stream' && transport === 'pull');
export const waitsBetween = (calls: readonly Call[]) =>
  calls.slice(1).map(({ atMs }, index) => atMs - Number(calls[index]?.atMs));

export const inTransaction = ({ transaction }: Cell) => transaction;
export const isOrdered = ({ order }: Cell) => order !== 'plain';
export const usesPool = ({ store, transaction }: Cell) => store === 'postgres' && transaction;

/** After these attempts, 20 seconds apart, a message becomes a dead letter, also in a stream. */
export const deadAfter = (attempts: number) =>
  ({ retry: { ...threeAttempts.retry, attempts }, fifo: { onPoison: 'deadLetter' } }) as const;
/** Messages that share no stream or ordering key. */
export const unrelated = (...names: string[]) => names.map((name) => ({ name, group: name }));
/** In a cell with batches, each call gets exactly this many messages. */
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

/** Handlers leave one connection of a Postgres pool free, so this size allows one at a time. */
export const oneHandlerPool = 2;
export const anyJson: StandardSchema<unknown, unknown> = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) },
};
