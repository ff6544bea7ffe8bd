import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type Counts, nameOf, total, type Way, weighted } from '../../../src/cli/plan/ways.ts';
import type { ManualTime } from '../../../src/emulator/core/time.ts';
import { until } from '../../../test/support/time/until.ts';
import { type Meters, startMeters } from './meters.ts';
import type { Draft, Program, Servers } from './programs.ts';

/** One configuration of the toolkit, running on dedicated servers. */
export type Rig<Started extends Program = Program> = {
  readonly program: Started;
  readonly way: Way;
  readonly meters: Meters;
  /** Creates the next message of a stream, and expects the handler to receive that message. */
  draft(stream: string, how?: { readonly bytes?: number; readonly delayMs?: number }): Draft;
  /**
   * Resolves once the condition holds and the servers have received no request for `quietLooks`
   * consecutive polls.
   */
  rest(condition: () => boolean, quietLooks?: number): Promise<void>;
  /**
   * The operations that `work` causes, until every message is handled and acked.
   * @throws unless each message ran once, and each stream ran in order
   */
  count(work: () => Promise<unknown>): Promise<Counts>;
  /** @throws if a document change was not included in any count */
  close(): Promise<void>;
};

const lookEveryMs = 10;
const patienceMs = 60_000;

export const changesOf = (counts: Counts): number =>
  total(counts, 'writes') + total(counts, 'deletes');

/**
 * @param time a manual clock, which makes the counts of single messages independent of the
 *   machine's speed. A round then ends when the servers hold no unfinished work, and the emulator's
 *   clock stands still while a message is unacked. Without this clock, a round also waits until the
 *   servers have been quiet for a moment.
 */
export async function openRig<Started extends Program>(
  way: Way,
  start: (way: Way, servers: Servers) => Promise<Started>,
  time?: ManualTime,
): Promise<Rig<Started>> {
  const meters = await startMeters(way, time);
  const { firestore, pubsub, tasks } = meters.emulator;
  const program = await start(way, meters.servers);
  const { handled, close } = program;
  const expected: string[] = [];
  let countedChanges = changesOf(meters.operations());
  const failure = (text: string) => new Error(`${nameOf(way)}: ${text}`);

  const rest: Rig['rest'] = async (condition, quietLooks = 5) => {
    const untilMs = performance.now() + patienceMs;
    for (let looks = 0; looks < quietLooks;) {
      if (performance.now() > untilMs)
        throw failure(
          `no rest; ${handled().length} of ${expected.length} handled, ${pubsub.backlog()} without an ack`,
        );
      const before = condition() && meters.operations();
      await pause(lookEveryMs);
      looks = before && isDeepStrictEqual(before, meters.operations()) ? looks + 1 : 0;
    }
  };
  const isDone = () =>
    pubsub.backlog() === 0 &&
    tasks.queues().every((queue) => queue.tasks === 0) &&
    handled().length >= expected.length;
  const documentsIn = (collection: string) => Object.values(firestore.collection(collection));
  /**
   * A publisher marks its outbox entries, and a consumer frees its cursor, independently of the
   * ack.
   */
  const isIdle = () =>
    isDone() &&
    !documentsIn('ptk-outbox').some(({ state }) => state === 'pending') &&
    !documentsIn('ptk-cursors').some(({ runId }) => runId);
  const untilIdle = (manual: ManualTime) =>
    until(`${nameOf(way)} is idle`, async () => {
      const isWaitingForTask = !isDone() && pubsub.backlog() === 0 && tasks.dispatching() === 0;
      await manual.advance(isWaitingForTask ? Math.max(Date.now() - manual.nowMs(), 0) : 0);
      return isIdle();
    });
  const comparable = (keys: readonly string[]) =>
    way.order ? Map.groupBy(keys, (key) => key.split('/')[0]) : keys.toSorted();

  return {
    way,
    meters,
    program,
    rest,
    // The delay function creates no task for a message that is due within 250 ms.
    draft(stream, { bytes = 100, delayMs = way.via === 'functions' ? 600 : 300 } = {}) {
      // The key has the length of a UUID.
      const key = `${stream}/${String(expected.length).padStart(35 - stream.length, '0')}`;
      expected.push(key);
      return {
        key,
        stream,
        data: Buffer.alloc(bytes, key),
        ...(way.delay && { deliverAtMs: Date.now() + delayMs }),
      };
    },
    async count(work) {
      const before = await meters.read();
      await work();
      await (time ? untilIdle(time) : rest(isDone));
      if (!isDeepStrictEqual(comparable(handled()), comparable(expected)))
        throw failure(
          `the handler ran ${handled().length} times for ${expected.length} messages, or out of order`,
        );
      const counts = weighted([1, await meters.read()], [-1, before]);
      countedChanges += changesOf(counts);
      return counts;
    },
    async close() {
      await close();
      const missed = changesOf(meters.operations()) - countedChanges;
      await meters.close();
      if (missed > 0)
        throw failure(`${missed} documents were written or deleted outside of the rounds`);
    },
  };
}
