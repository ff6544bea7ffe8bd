import { expect, onTestFinished, vi } from 'vitest';
import type {
  BatchOptions,
  BatchTransactionContext,
  ConnectOptions,
  Delivered,
  Outgoing,
  Subscribed,
  SubscribeOptions,
  Verdict,
} from '../../src/entry/index.ts';
import { newKeyPrefix } from '../support/data/unique-names.ts';
import type { Cell } from './cells.ts';
import { startHangingWorker } from './hanging-worker.ts';
import { startLoadBalancer } from './load-balancer.ts';
import type { Project } from './project.ts';

/** The context of any kind of handler. `transaction` and `send` exist only in a transaction. */
type AnyContext = BatchTransactionContext<unknown> & {
  readonly idempotencyKey?: string;
  readonly fence?: number;
};

/** One call of the handler. Without `batch`, it has one message. */
export type Call = {
  readonly names: readonly string[];
  readonly messages: readonly Delivered[];
  readonly idempotencyKeys: readonly string[];
  readonly context: AnyContext;
  readonly atMs: number;
};
export type Handle = (call: Call) => unknown;

/**
 * The name is also the default key. Messages of one `group` share a stream or an ordering key, if
 * the cell has them.
 */
type Draft = {
  readonly name: string;
  readonly group?: string;
  readonly key?: string;
  readonly text?: string;
  readonly delayMs?: number;
};
type Options = SubscribeOptions & {
  readonly batch?: BatchOptions;
  readonly closeTimeoutMs?: number;
};
type DeadLetter = {
  readonly name: string;
  readonly reason: unknown;
  readonly attempts?: unknown;
  readonly error?: unknown;
};

/** The subscriptions of a row, and whether the row expects dead letters in each. */
export type Subscriptions = Map<string, { readonly hasDeadLetters: boolean }>;

export type Consumer = Awaited<ReturnType<typeof createConsumer>>;

const nameOf = ({ attributes }: Pick<Delivered, 'attributes'>): string => String(attributes.name);

/**
 * Time passes only between turns of the event loop, so a busy machine cannot make a call that
 * returns at once exceed its timeout.
 */
function freezeTimeWithinTurns(): void {
  const read = Object.getPrototypeOf(performance).now.bind(performance);
  let nowMs: number | undefined;
  const spy = vi.spyOn(performance, 'now').mockImplementation(() => {
    if (nowMs === undefined) setImmediate(() => (nowMs = undefined));
    nowMs ??= Number(read());
    return nowMs;
  });
  onTestFinished(() => spy.mockRestore());
}

/**
 * A new topic and subscription, with one interface for all cells.
 *
 * Handling a message has an effect. In a transaction, that is a write made before the row's handler
 * runs, so it must be rolled back after a failure. Otherwise, it is recorded when the row's handler
 * succeeds in time.
 */
export async function createConsumer(project: Project, cell: Cell, created: Subscriptions) {
  const { ptk, publisher, store, emulator } = project;
  const subscription = `${newKeyPrefix()}orders`;
  created.set(subscription, { hasDeadLetters: false });
  const balancer = cell.transport === 'push' ? await startLoadBalancer() : undefined;
  const [topic] = await ptk.pubsub.createTopic(subscription);
  await topic.createSubscription(subscription, {
    enableMessageOrdering: cell.order === 'orderingKey',
    ackDeadlineSeconds: 600,
    retryPolicy: { minimumBackoff: { seconds: 10 }, maximumBackoff: { seconds: 10 } },
    ...(balancer && { pushConfig: { pushEndpoint: balancer.url } }),
  });

  const calls: Call[] = [];
  const succeeded: string[] = [];
  const groups = new Map<string, string>();
  const released = Promise.withResolvers<void>();
  const mode = {
    transaction: cell.transaction,
    ...(cell.batch && { batch: { size: 3, waitMs: 10 } }),
  };
  let serial = 0;

  const streamOf = (group: string) => `${subscription}-${group}`;

  function outgoing(draft: string | Draft): Outgoing {
    const { name, group = 'main', ...fields } = typeof draft === 'string' ? { name: draft } : draft;
    groups.set(name, group);
    const order = {
      plain: {},
      stream: { stream: streamOf(group) },
      orderingKey: { orderingKey: group },
    }[cell.order];
    return { key: name, attributes: { name }, text: JSON.stringify(name), ...order, ...fields };
  }

  const recording =
    (handle: Handle, hasTimeout: boolean) =>
    async (input: Delivered | Delivered[], context: AnyContext) => {
      const messages = [input].flat();
      const names = messages.map(nameOf);
      const idempotencyKeys = messages.map(
        (message) => context.idempotencyKey ?? context.idempotencyKeyOf(message),
      );
      const call = { names, messages, idempotencyKeys, context, atMs: emulator.time.nowMs() };
      calls.push(call);
      for (const name of cell.transaction ? names : []) {
        const written = store.write(ptk, context.transaction, subscription, {
          serial: ++serial,
          name,
        });
        // Waiting could exceed the timeout on a busy machine. The commit queues behind the write,
        // and a lost write shows in the effects.
        if (hasTimeout) written.catch(() => {});
        else await written;
      }
      const result = await handle(call);
      if (hasTimeout && context.signal.aborted) return result;
      const verdicts: (Verdict | undefined)[] = Array.isArray(result)
        ? result
        : names.map(() => result);
      succeeded.push(...names.filter((_, index) => (verdicts[index]?.kind ?? 'ack') === 'ack'));
      return result;
    };

  async function start(
    handle: Handle,
    { closeTimeoutMs = 30_000, ...given }: Options,
    worker: Project['ptk'],
  ): Promise<Subscribed> {
    if (given.timeoutMs) freezeTimeWithinTurns();
    // The overloads of `subscribe` and `receive` need to know the mode at compile time.
    const handler = recording(
      handle,
      (given.timeoutMs ?? given.dedup?.maxRunMs) !== undefined,
    ) as () => unknown;
    const options = { ...mode, ...given } as SubscribeOptions;
    if (!balancer)
      return worker.subscribe(subscription, handler, {
        ...options,
        pull: { ...given.pull, closeTimeoutMs },
      });
    const receiver = await worker.receive(subscription, handler, {
      ...options,
      closeTimeoutMs,
      endpoint: balancer.url,
      token: 'platform',
    });
    balancer.receivers.add(receiver);
    return {
      ...receiver,
      close: () => receiver.close().then(() => void balancer.receivers.delete(receiver)),
    };
  }

  async function deadLetters(): Promise<DeadLetter[]> {
    const found: DeadLetter[] = [];
    for await (const letter of ptk.deadLetters.list({ consumer: subscription }))
      found.push({ ...letter, name: nameOf(letter.message) });
    return found;
  }

  /** Keeps only the order that the cell promises. */
  const comparable = (names: readonly string[]) =>
    cell.order === 'plain'
      ? names.toSorted()
      : Object.groupBy(names, (name) => groups.get(name) ?? 'main');

  /**
   * The calls that had only this message. A batch that fails is split, and only such a call counts
   * as an attempt.
   */
  const runsOf = (name: string) =>
    calls.filter(({ names }) => names.length === 1 && names[0] === name);

  return {
    cell,
    ptk,
    emulator,
    /** Also the name of the topic. */
    subscription,
    /** The stream of the messages that have no `group`. */
    stream: streamOf('main'),
    calls,
    runsOf,
    attemptsOf: (name: string) => runsOf(name).map(({ context }) => context.attempt),
    deadLetters,
    publish: (...drafts: (string | Draft)[]) =>
      publisher.publish(subscription, drafts.map(outgoing)),
    /** The log lines of this test whose text or fields contain `part`. */
    logged: (part: string) =>
      project.logLines.filter((line) => JSON.stringify(line).includes(part)),
    metrics: (metric: string) =>
      project.metrics.filter(({ name, consumer }) => name === metric && consumer === subscription),

    /**
     * A handler that ignores its signal, and returns only after `release` or at the end of the
     * test.
     */
    hang: () => released.promise,
    release: () => released.resolve(),
    /** Makes one more effect in the transaction of a call. */
    write: ({ context }: Call, name: string) =>
      store.write(ptk, context.transaction, subscription, { serial: ++serial, name }),
    /** A handler that succeeds, but whose transaction cannot commit. */
    rejectCommit: async ({ context }: Call) =>
      void (await store.writeInvalid(ptk, context.transaction)),
    stallCommit: ({ context }: Call) => store.stallCommit(emulator, context.transaction),
    /** Some I/O that the toolkit does not know about. */
    roundTrip: () => topic.getMetadata(),

    /**
     * Waits for calls of the handler. Unlike `settled`, it does not look for stored work, so the
     * worker must find that by itself.
     */
    untilCalls: (count: number) =>
      expect
        .poll(() => emulator.time.settled().then(() => calls.length))
        .toBeGreaterThanOrEqual(count),
    endBackOff: (key: string, worker = ptk) =>
      cell.order === 'stream'
        ? worker.streams.resume(subscription, streamOf('main'))
        : worker.retryNow(subscription, key),

    /**
     * Starts a worker process, publishes the drafts, and kills the process once `count` messages
     * are in its handler. Then lets its leases expire.
     * @returns the names of the messages whose handler had started
     */
    async crash(
      count: number,
      { poolSize = 10, ...given }: Options & { poolSize?: number },
      drafts: readonly (string | Draft)[] = [],
    ) {
      // A lease lasts at least as long as the ack deadline.
      await ptk.pubsub.subscription(subscription).setMetadata({ ackDeadlineSeconds: 60 });
      // The worker's clock stands still, at the time by which nacked messages have been
      // redelivered.
      const backOffMs = 10_000;
      const worker = await startHangingWorker({
        projectId: ptk.projectId,
        queues: project.queues,
        env: emulator.env,
        nowMs: emulator.time.nowMs() + backOffMs,
        address: store.address,
        poolSize,
        subscription,
        endpoint: balancer?.url,
        options: { ...mode, ...given },
      });
      balancer?.receivers.add(worker);
      await emulator.time.advance(backOffMs);
      if (drafts.length > 0) await publisher.publish(subscription, drafts.map(outgoing));
      await expect.poll(() => worker.started.length).toBeGreaterThanOrEqual(count);
      await worker.kill();
      balancer?.receivers.delete(worker);
      await emulator.time.advance(120_000);
      return worker.started;
    },

    /** Subscribes or receives until the test ends. */
    async start(
      handle: Handle = () => {},
      options: Options = {},
      worker = ptk,
    ): Promise<Subscribed> {
      const subscribed = await start(handle, options, worker);
      onTestFinished(() => {
        released.resolve();
        return subscribed.close();
      });
      return subscribed;
    },

    /** A new connection, which stands for another process. */
    async newWorker(options?: ConnectOptions, poolSize?: number) {
      const worker = await project.newConnection(options, poolSize);
      onTestFinished(() => worker.close());
      return worker;
    },

    /** A pull consumer of another topic. */
    downstream: ({ transaction = false } = {}) =>
      createConsumer(project, { ...cell, transport: 'pull', transaction, batch: false }, created),

    /** Finishes the work that is due, and then moves the clock. */
    async advance(ms: number): Promise<void> {
      await ptk.settled();
      await emulator.time.advance(ms);
    },

    /**
     * Finishes the work that is due, and then checks the effects, their order, the dead letters'
     * reasons, and that every message is acked.
     */
    async expectResult(
      effects: readonly string[],
      dead: Readonly<Record<string, string>> = {},
    ): Promise<void> {
      created.set(subscription, { hasDeadLetters: Object.keys(dead).length > 0 });
      await ptk.settled();
      const actual = cell.transaction
        ? (await store.committed(ptk, subscription)).map(({ name }) => name)
        : succeeded;
      expect({
        effects: comparable(actual),
        dead: (await deadLetters()).map(({ name, reason }) => [name, reason]).sort(),
        unacked: project.backlog(subscription).map(nameOf),
      }).toEqual({ effects: comparable(effects), dead: Object.entries(dead).sort(), unacked: [] });
    },
  };
}
