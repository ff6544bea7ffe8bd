import type { Firestore } from '@google-cloud/firestore';
import { Duration, PubSub } from '@google-cloud/pubsub';
import type { FaultRule } from '../../../src/emulator/core/faults.ts';
import { settledPut } from '../../../src/shared/core/records.ts';
import { cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import { firestoreFifoStore } from '../../../src/shared/firestore/fifo.ts';
import { pubsubPublisher } from '../../../src/shared/google/pubsub.ts';
import { firestoreClient } from '../../support/targets.ts';
import { startEmulatorProcess } from '../emulator-process.ts';
import { holds } from '../timing.ts';
import { type Cell, mayRepeat } from './cells.ts';
import {
  ackDeadlineMs,
  attributesOf,
  consumerOf,
  type LateWrite,
  lossy,
  type Part,
  projectId,
  type Task,
  tickMs,
  type WorkerPlan,
} from './plan.ts';
import type { SendingParts } from './sending.ts';
import { openSink, type Sink } from './sink.ts';
import { createProcessTime } from './time.ts';
import { startWorker, type Worker } from './worker-process.ts';

/**
 * The services that all workers use, in a process of their own, and the sink here. Time is manual
 * in all of these processes, and only `tick` moves it. Do not call other methods that start, kill
 * or freeze a worker while a tick is under way.
 */
export type Stage = {
  readonly sink: Sink;
  readonly sending: SendingParts;
  readonly pubsub: PubSub;
  /**
   * Resolves when every running worker is idle and has sent its acks. They start no new work until
   * the next tick.
   */
  rest(): Promise<void>;
  /**
   * `rest`, and then time moves by `tickMs`. A worker that is held at the sink renews its leases; a
   * dead or frozen one does not.
   */
  tick(): Promise<void>;
  /** Ticks until at least this much time has passed. */
  pass(ms: number): Promise<void>;
  /** Ticks until the condition holds. Returns false on a hang. */
  tickUntil(isSo: () => boolean | Promise<boolean>): Promise<boolean>;
  /** As `kill -STOP`. */
  freeze(worker: Worker): void;
  /**
   * As `kill -CONT`. The worker's clock catches up at once, and its timers run at the next tick.
   */
  thaw(worker: Worker): Promise<void>;
  /** Ticks until every message is acked, and then ends these workers. */
  dismiss(workers: readonly Worker[]): Promise<void>;
  /** A topic and its subscription, both of this name. */
  open(name: string, settings?: object): Promise<void>;
  publish(topic: string, task: Task, part: Part): Promise<void>;
  /**
   * Every message of a topic, which is made if there is none, as it comes, by a subscription of its
   * own.
   */
  record(topic: string): Promise<readonly Recorded[]>;
  start(name: string, plan: Partial<WorkerPlan>): Promise<Worker>;
  /** Without a worker, the subscriptions keep their messages. */
  pushTo(subscriptions: readonly string[], worker?: Worker): Promise<void>;
  /** As `kill -9`: numbers with an effect of it that no cursor knows may come again. */
  kill(worker: Worker, cells: readonly Cell[]): Promise<void>;
  /** One that is not to be a kill. */
  end(worker: Worker): Promise<void>;
  /** Whether a write that its process has given up was applied. */
  land(write: LateWrite): Promise<boolean>;
  lastOf(cell: Cell): Promise<{ last: number; rev: number }>;
  /** How many messages of it wait in the park. */
  parkedOf(cell: Cell): Promise<number>;
  setFaults(rules: readonly FaultRule[]): Promise<void>;
  kills(): number;
  /** How often deliveries ended in which way. */
  verdicts(): string;
  /** How many messages are without an ack. */
  backlog(): Promise<number>;
  close(): Promise<void>;
};

export type Recorded = {
  readonly messageId: string;
  readonly attributes: Readonly<Record<string, string>>;
};

/**
 * Answers that are lost before or after the call was applied, now and then, of commits and on
 * topics of that name.
 */
export const lostAnswers: readonly FaultRule[] = (['fail-before', 'answer-lost'] as const).flatMap(
  (kind) => [
    { kind, rpc: 'Firestore.Commit', probability: 0.03 },
    { kind, rpc: 'Publisher.Publish', resource: lossy, probability: 0.05 },
  ],
);

const nobody = {
  publishers: [],
  relays: [],
  keepsRelaying: false,
  subscriptions: [],
  hasTrouble: false,
  lateSeed: 0,
  operator: null,
  sweeps: [],
};

/** Real time that only a hang takes, also for the full matrix on a busy machine. */
const longestMs = 300_000;

export async function openStage(seed: number): Promise<Stage> {
  const emulator = await startEmulatorProcess('--time', 'manual', '--seed', String(seed));
  const time = createProcessTime(
    Date.parse(((await emulator.ask('GET', '/time')) as { now: string }).now),
  );
  const { system } = time;
  const { addresses } = emulator;
  const sink = await openSink();
  const pubsub = new PubSub({ projectId, apiEndpoint: addresses.pubsub, emulatorMode: true });
  const db: Firestore = firestoreClient(addresses.firestore, projectId);
  const workers: Worker[] = [];
  let kills = 0;
  const cursors = (cells: readonly Cell[]) =>
    db.getAll(
      ...cells.map((cell) => db.doc(`ptk-cursors/${cursorKeyOf(consumerOf(cell), cell.cell)}`)),
    );
  /** Neither dead nor frozen. */
  const running = new Set<Worker>();
  const tellAll = (what: 'rest' | 'advance') =>
    Promise.all(
      [...running].map((worker) =>
        worker.tell(what, system.clock.nowMs()).catch((error: unknown) => {
          if (running.has(worker)) throw error;
        }),
      ),
    );
  const rest = async () => void (await tellAll('rest'));
  const tick = async () => {
    await rest();
    await emulator.advance(tickMs);
    time.advanceTo(system.clock.nowMs() + tickMs);
    await tellAll('advance');
  };
  const tickUntil: Stage['tickUntil'] = (isSo) =>
    holds(longestMs, async () => {
      if (await isSo()) return true;
      await tick();
      return false;
    });
  const end = (worker: Worker) => {
    running.delete(worker);
    return worker.kill();
  };

  return {
    sink,
    sending: { db, publisher: pubsubPublisher(pubsub), time },
    pubsub,
    rest,
    tick,
    async pass(ms) {
      for (let passedMs = 0; passedMs < ms; passedMs += tickMs) await tick();
    },
    tickUntil,
    freeze(worker) {
      running.delete(worker);
      worker.pause();
    },
    async thaw(worker) {
      worker.resume();
      running.add(worker);
      await worker.tell('skip', system.clock.nowMs());
    },
    async dismiss(some) {
      if (!(await tickUntil(async () => (await emulator.backlog()) === 0)))
        throw new Error('messages stay without an ack');
      await rest();
      await Promise.all(some.map(end));
      // Ends the rest of the others.
      await tick();
    },
    async open(name, settings = {}) {
      await pubsub.createTopic(name);
      await pubsub.createSubscription(name, name, {
        ackDeadlineSeconds: ackDeadlineMs / 1_000,
        ...settings,
      });
    },
    async publish(topic, task, part) {
      await pubsub.topic(topic).publishMessage({
        data: Buffer.from(String(part.seq)),
        attributes: attributesOf(task, part),
      });
    },
    async record(topic) {
      const recorded: Recorded[] = [];
      const [found] = await pubsub.topic(topic).get({ autoCreate: true });
      const [{ name }] = await found.createSubscription(`recorded-${topic}`);
      const seen = new Set<string>();
      pubsub
        .subscription(name, {
          streamingOptions: { maxStreams: 1 },
          minAckDeadline: Duration.from({ minutes: 10 }),
        })
        .on('message', (message) => {
          // A redelivery is not a second publish.
          if (!seen.has(message.id))
            recorded.push({ messageId: message.id, attributes: message.attributes });
          seen.add(message.id);
          message.ack();
        });
      return recorded;
    },
    async start(name, plan) {
      const env = {
        PUBSUB_EMULATOR_HOST: addresses.pubsub,
        FIRESTORE_EMULATOR_HOST: addresses.firestore,
      };
      const worker = await startWorker(
        {
          ...nobody,
          mode: 'work',
          ...plan,
          name,
          sinkUrl: sink.url,
          startMs: system.clock.nowMs(),
        },
        env,
      );
      workers.push(worker);
      running.add(worker);
      return worker;
    },
    async pushTo(subscriptions, worker) {
      const config = worker ? { pushEndpoint: worker.url } : {};
      await Promise.all(
        subscriptions.map((name) => pubsub.subscription(name).modifyPushConfig(config)),
      );
    },
    async kill(worker, cells) {
      await end(worker);
      kills += 1;
      sink.killed(worker.name);
      const found = cells.length > 0 ? await cursors(cells) : [];
      cells.forEach((cell, index) => {
        const last = found[index]?.get('last') ?? 0;
        const begun = new Set(
          sink
            .begins(cell.cell)
            .flatMap((begin) => (begin.worker === worker.name ? [begin.seq] : [])),
        );
        const uncommitted = [...begun].filter((seq) => seq > last).sort((a, b) => a - b);
        for (const seq of uncommitted.slice(0, cell.span)) mayRepeat(cell, seq);
      });
    },
    end,
    async land({ key, record, expected, keepMs, unpark }) {
      const parts = {
        store: firestoreFifoStore(db, system.clock).beside({ unpark }),
        system,
        storeTimeoutMs: 10_000,
      };
      return (await settledPut(parts, key, record, expected, keepMs)).kind === 'applied';
    },
    async lastOf(cell) {
      const [found] = await cursors([cell]);
      return { last: found?.get('last') ?? 0, rev: found?.get('rev') ?? 0 };
    },
    parkedOf: (cell) => firestoreFifoStore(db, system.clock).waiting(consumerOf(cell), cell.cell),
    setFaults: emulator.setFaults,
    kills: () => kills,
    verdicts() {
      const said = workers.flatMap(({ lines }) =>
        lines.flatMap((line) => (line.said === 'verdict' ? [`${line.kind} ${line.reason}`] : [])),
      );
      return [...Map.groupBy(said, (verdict) => verdict)]
        .map(([verdict, all]) => `${verdict} ${all.length}`)
        .join(', ');
    },
    backlog: emulator.backlog,
    async close() {
      await Promise.all(workers.map((worker) => worker.kill()));
      sink.close();
      await Promise.all([pubsub.close(), db.terminate()]);
      await emulator.kill();
    },
  };
}
