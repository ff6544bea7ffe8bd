import { createHash } from 'node:crypto';
import { PubSub } from '@google-cloud/pubsub';
import type { FaultRule } from '../../../src/emulator/core/faults.ts';
import { type ManualTime, manualTime } from '../../../src/emulator/core/time.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { cloudTasksClient } from '../../../src/shared/google/tasks-client.ts';
import { until } from '../../support/until.ts';
import { type Front, openFront } from './front.ts';
import {
  cellOfKey,
  location,
  projectId,
  queues,
  startAtMs,
  topics,
  type WorkerPlan,
} from './plan.ts';
import { startWorker, type Worker } from './worker-process.ts';

/**
 * The emulator that all workers use. Its time moves only while every request in flight is parked at
 * a stop, and only as far as a retry needs it to. So the speed of the machine does not decide when
 * a lease ends or a task is due.
 */
export type Stage = {
  readonly front: Front;
  nowMs(): number;
  /**
   * Time goes on to an instant, and stops 1 ms before it for what comes too early; what is due then
   * is dispatched at once.
   */
  leapTo(atMs: number): Promise<void>;
  /**
   * Waits for a condition, and moves time in small steps while only backoffs are left to wait for.
   * @throws Error on a hang
   */
  until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void>;
  /** Waits until every request in flight is parked. Time does not move. */
  settle(): Promise<void>;
  /** Waits until every task that has failed so far has been dispatched and answered once more. */
  retryTasks(): Promise<void>;
  /** Nothing is in flight, no message is unacked, and no task is due or waits for a retry. */
  isQuiet(): boolean;
  /** Quiet, and there is no task at all. */
  isEmpty(): boolean;
  /** A topic whose messages are pushed. */
  openSource(name: string): Promise<void>;
  publish(source: string, data: Buffer, attributes: Record<string, string>): Promise<void>;
  /** What was published of a cell, in any order. */
  published(cell: string): readonly Published[];
  start(name: string, mode: WorkerPlan['mode']): Promise<Worker>;
  kill(worker: Worker): Promise<void>;
  setFaults(rules: readonly FaultRule[]): void;
  kills(): number;
  /** How often which fault has happened. */
  faulted(): string;
  close(): Promise<void>;
};

export type Published = {
  readonly messageId: string;
  readonly topic: string;
  readonly key: string;
  readonly atMs: number;
  readonly attributes: Readonly<Record<string, string>>;
  readonly sha256: string;
};

/**
 * Answers that are lost before or after the call was applied, now and then; and tasks that are sent
 * twice at once.
 */
export const faults: readonly FaultRule[] = [
  ...(['fail-before', 'answer-lost'] as const).flatMap((kind): FaultRule[] => [
    { kind, rpc: 'Firestore.Commit', probability: 0.03 },
    { kind, rpc: 'CloudTasks.CreateTask', probability: 0.1 },
    { kind, rpc: 'Publisher.Publish', resource: topics.lossy, probability: 0.1 },
  ]),
  { kind: 'double-dispatch', probability: 0.2 },
];

/** Only ends a hang: one step of a round takes hundreds of cells through several processes. */
const longestWaitMs = 300_000;
const stepMs = 200;
/** Longer than anything here is held. */
const ackDeadlineSeconds = 600;
const shortBackoff = { minBackoff: { nanos: 100_000_000 }, maxBackoff: { seconds: 1 } };
const shortPushBackoff = { minimumBackoff: { nanos: 100_000_000 }, maximumBackoff: { seconds: 1 } };

export const digestOf = (data: Buffer): string => createHash('sha256').update(data).digest('hex');

/**
 * Manual time that counts the emulator's pushes and dispatches in flight. An advance does not wait
 * for them, since parked ones never end.
 */
function countingTime(): ManualTime & { inFlight(): number } {
  let inFlight = 0;
  const ended = () => {
    inFlight -= 1;
  };
  return {
    ...manualTime(startAtMs),
    inFlight: () => inFlight,
    track(work) {
      inFlight += 1;
      work.then(ended, ended);
      return work;
    },
  };
}

/**
 * A subscription that nobody pulls from: its backlog is everything that was published to the topic.
 */
const recorderOf = (topic: string) => topic.replace('/topics/', '/subscriptions/recorded-');

/** @param seed of the emulator's faults */
export async function openStage(seed: number): Promise<Stage> {
  // Keeps Google's clients from looking for the metadata server. They read this only from
  // process.env.
  process.env.METADATA_SERVER_DETECTION = 'none';
  const front = await openFront();
  const time = countingTime();
  const emulator = await startEmulator({
    time,
    appEngineUrl: front.url,
    faults: { seed, rules: [] },
  });
  const pubsub = new PubSub({
    projectId,
    apiEndpoint: emulator.pubsub.address,
    emulatorMode: true,
  });
  const tasks = cloudTasksClient(projectId, emulator.tasks.address);
  const sources: string[] = [];
  const workers: Worker[] = [];
  let kills = 0;

  for (const topic of Object.values(topics)) {
    await pubsub.createTopic(topic);
    await pubsub.createSubscription(topic, recorderOf(topic));
  }
  await Promise.all(
    queues.map((name) =>
      tasks.createQueue({ parent: location, queue: { name, retryConfig: shortBackoff } }),
    ),
  );

  const backlogOf = (subscriptions: readonly string[]) =>
    subscriptions.reduce((sum, name) => sum + emulator.pubsub.backlog(name), 0);
  const unfinishedTasks = () =>
    emulator.tasks
      .pending()
      .filter(({ dueAtMs, dispatchCount }) => dispatchCount > 0 || dueAtMs <= time.nowMs());
  const isSettled = () => time.inFlight() === front.parked().length;
  const isQuiet = () =>
    time.inFlight() === 0 && backlogOf(sources) === 0 && unfinishedTasks().length === 0;
  /**
   * Some task or message is unfinished without being in flight: it waits for a backoff or for its
   * queue's rate limit.
   */
  const needsTime = () => {
    const unfinished = unfinishedTasks();
    return (
      unfinished.some(({ dueAtMs }) => dueAtMs > time.nowMs()) ||
      unfinished.length > emulator.tasks.dispatching() ||
      backlogOf(sources) > front.parked().filter((role) => role === 'function').length
    );
  };
  const settle = () => until('every request is answered or parked', isSettled, longestWaitMs);
  const stepUntil: Stage['until'] = (what, isSo) => {
    const step = async () => {
      if (await isSo()) return true;
      await time.advance(isSettled() && needsTime() ? stepMs : 0);
      return false;
    };
    return until(what, step, longestWaitMs);
  };
  /** Of all queues at once, so that what is due is not dispatched one after the other. */
  const leap = async (ms: number) => {
    await Promise.all(queues.map((name) => tasks.pauseQueue({ name })));
    // A lease must not end under whoever is alive.
    await settle();
    await time.advance(ms);
    await Promise.all(queues.map((name) => tasks.resumeQueue({ name })));
  };

  let recorded = { count: 0, byCell: new Map<string, Published[]>() };
  const publishedTo = (topic: string) =>
    emulator.pubsub.messages(recorderOf(topic)).map(
      ({ message: { messageId, attributes, data, publishTime } }): Published => ({
        messageId,
        topic,
        key: attributes['ptk-key'] ?? '',
        atMs: Number(publishTime.seconds) * 1_000 + Math.floor((publishTime.nanos ?? 0) / 1e6),
        attributes,
        sha256: digestOf(data),
      }),
    );

  return {
    front,
    nowMs: time.nowMs,
    async leapTo(atMs) {
      await leap(Math.max(atMs - 1 - time.nowMs(), 0));
      await leap(Math.max(atMs - time.nowMs(), 0));
    },
    until: stepUntil,
    settle,
    async retryTasks() {
      await settle();
      const before = new Map(
        unfinishedTasks().map(({ name, dispatchCount }) => [name, dispatchCount]),
      );
      await stepUntil(
        'every failed task was tried again',
        () =>
          isSettled() &&
          unfinishedTasks().every(
            ({ name, dispatchCount }) => dispatchCount > (before.get(name) ?? 0),
          ),
      );
    },
    isQuiet,
    isEmpty: () => isQuiet() && emulator.tasks.pending().length === 0,
    async openSource(name) {
      await pubsub.createTopic(name);
      const pushConfig = { pushEndpoint: `${front.url}/push` };
      await pubsub.createSubscription(name, name, {
        ackDeadlineSeconds,
        pushConfig,
        retryPolicy: shortPushBackoff,
      });
      sources.push(`projects/${projectId}/subscriptions/${name}`);
    },
    async publish(source, data, attributes) {
      await pubsub.topic(source).publishMessage({ data, attributes });
    },
    published(cell) {
      const all = Object.values(topics);
      const count = backlogOf(all.map(recorderOf));
      if (count !== recorded.count)
        recorded = {
          count,
          byCell: Map.groupBy(all.flatMap(publishedTo), ({ key }) => cellOfKey(key)),
        };
      return recorded.byCell.get(cell) ?? [];
    },
    async start(name, mode) {
      const worker = await startWorker({ name, mode }, emulator.env);
      workers.push(worker);
      return worker;
    },
    async kill(worker) {
      front.killed(worker);
      await worker.kill();
      kills += 1;
    },
    setFaults: emulator.faults.replace,
    kills: () => kills,
    faulted() {
      return Object.entries(emulator.faults.counts())
        .flatMap(([kind, count]) => (count > 0 ? [`${kind} ${count}`] : []))
        .join(', ');
    },
    async close() {
      await Promise.all(workers.map((worker) => worker.kill()));
      front.close();
      await Promise.all([pubsub.close(), tasks.close()]);
      await emulator.close();
    },
  };
}
