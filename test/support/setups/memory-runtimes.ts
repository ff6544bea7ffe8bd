import { EventEmitter } from 'node:events';
import type { Transaction } from '@google-cloud/firestore';
import { fifoService } from '../../../functions/fifo.ts';
import type { ConnectOptions } from '../../../src/connect/api.ts';
import { configOfOptions, toolkitOf } from '../../../src/connect/toolkit.ts';
import { type Config, configOf } from '../../../src/runtime/config/config.ts';
import type { Sink } from '../../../src/runtime/consume/layers.ts';
import { createRuntime } from '../../../src/runtime/runtime.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type { Store } from '../../../src/shared/backends/store/store.ts';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import type { Clock, Meter, Publisher, Scheduler, System } from '../../../src/shared/core/ports.ts';
import { createSemaphore } from '../../../src/shared/execution/semaphore.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { virtualTime } from '../../../tools/simulate/engine/virtual-time.ts';
import { createDocuments, documentsClient } from '../../../tools/simulate/fakes/firestore.ts';
import { recordingPublisher } from '../fakes/recording-publisher.ts';

/**
 * The number of reads that Firestore bills for a response: one per document, whether it exists or
 * not, and at least one per query.
 */
function readsOf(what: string, answer: unknown): number {
  if (!/^a (read|query|count)/.test(what)) return 0;
  const { docs = answer } = answer as { readonly docs?: unknown };
  return Array.isArray(docs) ? Math.max(docs.length, 1) : 1;
}

/**
 * Simulates the processes of one service on a virtual clock. They run the real toolkit on an
 * in-memory Firestore. Each subscription reads the topic of the same name, and each call to a
 * Google service takes `callMs`. A nacked message is redelivered after `redeliverMs`; by default
 * never. The newest streaming pull gets every message, unless `route` chooses among the open pulls.
 */
export function virtualService({
  callMs = 20,
  redeliverMs = Number.POSITIVE_INFINITY,
  ordering = false,
  hasDeadLetterPolicy = false,
  /** If set, subscriptions are missing until one is created, and this runs during the creation. */
  duringCreation = undefined as (() => Promise<unknown>) | undefined,
  route = (pulls: number) => pulls - 1,
  random = (): number => 0.5,
  /** Limits the transactions of each process, as a Postgres pool does. */
  connections = 0,
  /** Replaces settings of every subscription. */
  metadata = {} as object,
  /** The filter of every subscription. */
  accepts = (_attributes: OutgoingMessage['attributes']): boolean => true,
  /** Gets each call that creates a task. */
  onTask = (_task: Parameters<Scheduler['schedule']>[0]): void => {},
  /** Opens a store to use instead of the in-memory Firestore. */
  openStore = undefined as ((system: System) => Store<unknown>) | undefined,
  /**
   * The flow-control limit on unacked messages that the fake Pub/Sub client reports. The fake does
   * not enforce the limit, so the test must.
   */
  maxMessages = undefined as number | undefined,
  /** The settings of every queue. */
  queue = {} as object,
} = {}) {
  const time = virtualTime(Date.UTC(2026, 0, 1));
  const documents = createDocuments(time.nowMs);
  const topics = recordingPublisher();
  const pulls = new Map<string, EventEmitter[]>();
  const closed = new Set<EventEmitter>();
  const pullOf = (topic: string) => {
    const all = pulls.get(topic.replace(/.*\//, '')) ?? [];
    const open = all.filter((pull) => !closed.has(pull));
    return open[route(open.length)] ?? all.at(-1);
  };
  const warnings: string[] = [];
  const nacked: (string | undefined)[] = [];
  /**
   * Records the requests for a resource's settings. While `failure` is set, those requests fail
   * with that gRPC status, or hang.
   */
  const lookUps = { names: [] as string[], failure: undefined as number | 'hang' | undefined };
  const lookUp = async <T>(name: string, answer: () => T): Promise<T> => {
    const { failure: code } = lookUps;
    lookUps.names.push(name.replace(/.*\//, ''));
    if (code === 'hang') return new Promise(() => {});
    if (code !== undefined) throw Object.assign(new Error(`${code} refused`), { code });
    return answer();
  };
  let ids = 0;
  let isCreated = duringCreation === undefined;
  const createSubscription = async () => {
    await duringCreation?.();
    isCreated = true;
  };

  /** One function per unacked message, which delivers that message again. */
  const unacked = new Set<() => void>();
  const send = (
    topic: string,
    id: string | undefined,
    { data, attributes, orderingKey }: OutgoingMessage,
  ) => {
    if (!accepts(attributes)) return;
    let deliveries = 0;
    const emit = () =>
      void pullOf(topic)?.emit('message', {
        id,
        ...(hasDeadLetterPolicy && { deliveryAttempt: ++deliveries }),
        data: Buffer.from(data),
        attributes,
        publishTime: new Date(time.nowMs()),
        received: time.nowMs(),
        orderingKey,
        ackWithResponse: async () => {
          unacked.delete(emit);
          return 'SUCCESS';
        },
        nack() {
          nacked.push(attributes['ptk-key']);
          if (Number.isFinite(redeliverMs)) time.at(time.nowMs() + redeliverMs, emit);
        },
      });
    unacked.add(emit);
    emit();
  };

  const deliver: Publisher['publish'] = async (topic, messages) => {
    const messageIds = await topics.publish(topic, messages);
    for (const [index, message] of messages.entries()) send(topic, messageIds[index], message);
    return messageIds;
  };

  const newProcess = (config: Config, meter?: Meter) => {
    const state = {
      reads: 0,
      listeners: 0,
      /** The pending timers that would keep a real process alive. */
      timers: new Set<unknown>(),
      /** While true, this process's Firestore listeners receive no snapshots. */
      isDeaf: false,
      isDead: false,
      isPubsubDown: false,
      isStoreDown: false,
      isDenied: false,
      afterCall: (_what: string): unknown => undefined,
    };
    const clock: Clock = {
      nowMs: time.nowMs,
      monotonicMs: time.nowMs,
      after(delayMs, run, options) {
        const cancel = time.at(time.nowMs() + delayMs, () => {
          state.timers.delete(cancel);
          if (!state.isDead) run();
        });
        if (options?.ref !== false) state.timers.add(cancel);
        return () => {
          state.timers.delete(cancel);
          cancel();
        };
      },
    };
    const system = { clock, randomId: () => `id-${++ids}`, random };
    const pause = (ms: number) => new Promise<void>((resolve) => void clock.after(ms, resolve));
    const onCommit: typeof documents.onCommit = (collection, listener) => {
      const stop = documents.onCommit(collection, () => state.isDeaf || listener());
      state.listeners += 1;
      return () => {
        state.listeners -= 1;
        stop();
      };
    };
    const firestore = documentsClient(
      { ...documents, onCommit },
      {
        pause,
        async call(what, apply) {
          await pause(callMs);
          if (state.isStoreDown) throw Object.assign(new Error('14 UNAVAILABLE'), { code: 14 });
          const answer = apply();
          state.reads += readsOf(what, answer);
          await state.afterCall(what);
          return answer;
        },
        // Delivers a listener's snapshot. The toolkit listens only to queries for one document, so
        // each snapshot counts as one read.
        here(run) {
          state.reads += 1;
          clock.after(callMs, run);
        },
      },
    );
    const publish: Publisher['publish'] = async (...call) => {
      await pause(callMs);
      if (state.isPubsubDown) throw new Error('Pub/Sub is down');
      if (state.isDenied) throw Object.assign(new Error('permission denied'), { code: 7 });
      return deliver(...call);
    };
    const pull = async (name: string) => {
      const events = new EventEmitter();
      const id = name.replace(/.*\//, '');
      pulls.set(id, [...(pulls.get(id) ?? []), events]);
      const close = async () => void closed.add(events);
      if (maxMessages) Object.assign(events, { _subscriber: { maxMessages } });
      return {
        subscription: Object.assign(events, { name, open() {}, setOptions() {}, close }),
        system,
      };
    };
    const subscription = (name: string) => ({
      name,
      getMetadata: () =>
        lookUp(name, () => {
          if (!isCreated) throw Object.assign(new Error('5 NOT_FOUND'), { code: 5 });
          const topic = `projects/shop/topics/${name.replace(/.*\//, '')}`;
          const retryPolicy = hasDeadLetterPolicy ? { minimumBackoff: { seconds: 1 } } : {};
          return [{ topic, retryPolicy, enableMessageOrdering: ordering, ...metadata }];
        }),
    });
    const schedule: Scheduler['schedule'] = (task) => pause(callMs).then(() => onTask(task));
    const runtime = createRuntime(config, {
      store: async () => ({
        ...((openStore?.(system) as Store<Transaction> | undefined) ??
          firestoreStore(firestore, clock)),
        ...(connections > 0 && { handlerSlots: createSemaphore(connections) }),
      }),
      broker: {
        publisher: { publish },
        getTopic: (name: string) => lookUp(name, () => ({})),
        mayPublish: (name: string) => lookUp(name, () => !state.isDenied),
        createSubscription,
        subscription,
        pull,
      } as never,
      tasks: {
        schedulerFor: () => ({ schedule }),
        getQueue: (name: string) => lookUp(name, () => [queue]),
        load: async () => {},
      } as never,
      system,
      meter,
      log: { ...silentLog, warn: (_, text) => void warnings.push(text) },
    });
    return { state, clock, firestore, runtime };
  };

  const start = (options: ConnectOptions = {}, environment = {}) => {
    const config = configOfOptions(
      { projectId: 'shop', queues: ['projects/shop/locations/here/queues/delays'], ...options },
      environment,
    );
    const { state, clock, firestore, runtime } = newProcess(config, options.meter);
    return Object.assign(state, {
      clock,
      firestore,
      ptk: toolkitOf(runtime, { pubsub: {} as never, firestore: () => firestore }).toolkit,
    });
  };

  const startFifoFunction = (
    variables: Record<string, string>,
    handle: Sink,
    program: 'fifo' | 'route' = 'fifo',
  ) => {
    const required = { GOOGLE_CLOUD_PROJECT: 'shop', CONSUMER: 'orders', SINK: 'module:./sink.js' };
    const { runtime } = newProcess(configOf(program, { ...required, ...variables }));
    return fifoService(runtime, { handle });
  };

  const advance = (ms: number) => time.runUntil(time.nowMs() + ms);
  return {
    start,
    /** An instance of the deployed `fifo` function, without its HTTP server. */
    startFifoFunction,
    advance,
    documents,
    warnings,
    lookUps,
    /** The key of each message that was nacked. */
    nacked,
    /** Puts messages on a topic directly, bypassing the toolkit's publisher. */
    deliver,
    unacked: () => unacked.size,
    /**
     * Redelivers all unacked messages, as Pub/Sub does after the process that held them has died.
     */
    redeliver: () => [...unacked].forEach((emit) => void emit()),
    pause: time.pause,
    nowMs: time.nowMs,
    keys: () => topics.published.map(({ message }) => message.attributes['ptk-key']),
    /** Advances the virtual clock until `work` settles, and returns its result. */
    async settled<T>(work: Promise<T>): Promise<T> {
      const state = { isDone: false };
      void Promise.allSettled([work]).then(() => Object.assign(state, { isDone: true }));
      while (!state.isDone) await advance(100);
      return work;
    },
  };
}
