import type { Firestore } from '@google-cloud/firestore';
import { seededRandom } from '../../../src/emulator/core/faults.ts';
import type { Context, Handler, VerdictHandler } from '../../../src/shared/core/delivery.ts';
import { attribute, type Message } from '../../../src/shared/core/message.ts';
import type { DeadLetters } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { createDedup } from '../../../src/shared/dedup/dedup.ts';
import { createFifo, type FifoHandler } from '../../../src/shared/fifo/fifo.ts';
import type { FifoStore } from '../../../src/shared/fifo/store.ts';
import type { Sweep } from '../../../src/shared/fifo/sweep.ts';
import { firestoreFifoStore } from '../../../src/shared/firestore/fifo.ts';
import { firestoreRecordStore } from '../../../src/shared/firestore/records.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { createQueue, type Queue } from '../queue.ts';
import { startWalk, type Walk } from '../steps.ts';
import { unprotectedFifo } from './controls.ts';
import type { LateWrite, Line, Post, Task, WorkerPlan } from './plan.ts';
import {
  compactConsumer,
  consumerOf,
  givesUpAfterMs,
  leaseMs,
  operatedConsumer,
  pairConsumer,
  partOf,
  taskOf,
  troubleAt,
} from './plan.ts';
import type { ProcessTime } from './time.ts';
import { lateFifo, troubledFifo } from './troubles.ts';

export type SubscribingParts = {
  readonly db: Firestore;
  readonly deadLetters: DeadLetters;
  readonly plan: WorkerPlan;
  readonly time: ProcessTime;
  readonly say: (line: Line) => void;
};

export type Subscriber = {
  readonly handle: VerdictHandler;
  sweep(consumer: string, stream?: string): Promise<Sweep>;
};

/**
 * One handler per cell where it is to stop, with a walk of its own; else one for all cells with the
 * same protections.
 */
type Consumer = {
  readonly handle: FifoHandler;
  readonly queue: Queue;
  readonly walk: Walk | undefined;
  readonly acked: Set<number>;
};

/** Poison is to be found soon, though a kill counts as an attempt. */
const options = {
  storeTimeoutMs: 60_000,
  sweepAfterMs: 1_000,
  maxAttempts: 3,
  gapTimeoutMs: 86_400_000,
};

export function createSubscriber({
  db,
  deadLetters,
  plan,
  time,
  say,
}: SubscribingParts): Subscriber {
  const { system } = time;
  const postTo = async (post: Post): Promise<void> => {
    const response = await time.track(
      fetch(plan.sinkUrl, { method: 'POST', body: JSON.stringify(post) }),
    );
    const ended = response.arrayBuffer();
    // The answer to a held post has no length yet. The process is idle while it waits for the rest.
    await (response.headers.has('content-length') ? time.track(ended) : ended);
    if (!response.ok) throw new Error('it is to fail');
  };
  const consumers = new Map<string, Consumer>();
  /** Cells of which a write was held back. */
  const late = new Set<string>();
  const writesLate =
    plan.lateSeed > 0
      ? lateFifo(system.clock, seededRandom(plan.lateSeed))
      : (store: FifoStore) => store;
  /** Resolves when the test lets this process go on, the first time; at once then. */
  const held = (task: Task) =>
    postTo({ phase: 'begin', worker: plan.name, cell: troubleAt(task), seq: 1, key: '' });
  const ran = async (message: Message, { signal, fence }: Context, walk: Walk | undefined) => {
    const task = taskOf(message);
    const { cell, trouble } = task;
    const { isPoison, fails } = partOf(message);
    if (plan.hasTrouble && trouble === 'frozen in its handler, before the effect') {
      await held(task);
      signal.throwIfAborted();
    }
    await walk?.step('effect sent');
    if (isPoison) throw new Error('poison');
    const { [attribute.sequence]: seq, [attribute.key]: key = '' } = message.attributes;
    const post = (phase: Post['phase']) =>
      postTo({ phase, worker: plan.name, cell, seq: Number(seq), key, fence, fails });
    if (fails) await post('try');
    await post('begin');
    await post('end');
    await walk?.step('effect done');
  };
  const dedupOf = (walk: Walk | undefined) => {
    const records = time.tracked(firestoreRecordStore<DedupRecord>(db, system.clock, 'ptk-dedup'));
    const store = walk ? walk.through(records, 'record') : records;
    return createDedup({
      consumer: compactConsumer,
      store,
      system,
      log: silentLog,
      options: { leaseMs, storeTimeoutMs: options.storeTimeoutMs },
    });
  };
  const create = (task: Task): Consumer => {
    const { cell, stop } = task;
    // Only the paused process writes blindly. Two heirs that did so would race, and might never
    // reach the end of the stream.
    const without =
      task.without === 'the version of the cursor' && !plan.hasTrouble ? 'nothing' : task.without;
    const trouble = plan.hasTrouble ? task.trouble : 'none';
    const stopped = () => say({ said: 'stopped', cell });
    const walk =
      plan.mode === 'work'
        ? undefined
        : startWalk(plan.mode === 'walk' ? 'nowhere' : stop, stopped);
    const heldBack = (write: LateWrite) => {
      late.add(cell);
      say({ said: 'held back', cell, write });
    };
    const troubled = { held: () => held(task), heldBack };
    const store = troubledFifo(
      writesLate(time.tracked(firestoreFifoStore(db, system.clock))),
      trouble,
      troubled,
    );
    const givesUp = trouble?.startsWith('late') || plan.lateSeed > 0;
    const fifo = createFifo({
      consumer: consumerOf(task),
      store: unprotectedFifo(walk ? walk.through(store) : store, without),
      system,
      log: silentLog,
      deadLetters: walk ? walk.through(deadLetters) : deadLetters,
      early: without === 'parking' ? 'nack' : 'park',
      onPoison: task.consumer === operatedConsumer ? 'block' : 'deadLetter',
      options: {
        ...options,
        leaseMs,
        ...(givesUp && { storeTimeoutMs: givesUpAfterMs }),
        ...(task.consumer === pairConsumer && { maxAttempts: 0 }),
      },
    });
    const run: Handler = (message, context) => ran(message, context, walk);
    return {
      handle: fifo(task.consumer === compactConsumer ? dedupOf(walk)(run) : run),
      queue: createQueue(),
      walk,
      acked: new Set(),
    };
  };
  const consumerFor = (task: Task): Consumer => {
    const name = plan.mode === 'work' ? consumerOf(task) : task.cell;
    const consumer = consumers.get(name) ?? create(task);
    consumers.set(name, consumer);
    return consumer;
  };

  const handle: VerdictHandler = async (message, context) => {
    await time.open();
    const task = taskOf(message);
    const { index } = partOf(message);
    const { handle, queue, walk, acked } = consumerFor(task);
    const seq = Number(message.attributes[attribute.sequence]);
    const delivered = async () => {
      await walk?.step('received');
      const verdict = await handle(message, context);
      say({ said: 'verdict', cell: task.cell, seq, kind: verdict.kind, reason: verdict.reason });
      if (task.trouble === 'late claim' && late.has(task.cell)) await held(task);
      await walk?.step('verdict known');
      if (verdict.kind === 'ack') acked.add(index);
      if (walk && acked.size === task.count)
        say({ said: 'ended', cell: task.cell, steps: walk.steps });
      return verdict;
    };
    return walk && !task.isTogether ? queue(index, delivered) : delivered();
  };
  return {
    handle,
    sweep: (consumer, stream) =>
      consumerFor({
        cell: '',
        stop: '',
        consumer,
        without: 'nothing',
        count: 0,
        isTogether: false,
      }).handle.sweep(stream),
  };
}
