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
 * A message to publish. `name` is also the default key. Messages of one `group` share a stream or
 * an ordering key, if the configuration under test uses those.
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

/** The subscriptions that a test case has created, and whether it expects dead letters in each. */
export type Subscriptions = Map<string, { readonly hasDeadLetters: boolean }>;

export type Consumer = Awaited<ReturnType<typeof createConsumer>>;

const nameOf = ({ attributes }: Pick<Delivered, 'attributes'>): string => String(attributes.name);

/**
 * Makes time pass only between turns of the event loop. A call that returns at once then cannot
 * exceed its timeout, even on a busy machine.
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
 * Creates a topic and a subscription, and returns test helpers that work in every configuration.
 *
 * Each handled message leaves an "effect", which tests compare with their expectation. With a
 * transaction, the effect is a database write made before the test's handler runs, so a failure
 * must roll it back. Without one, the effect is recorded when the handler succeeds in time.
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
        // With a handler timeout, the write is not awaited, because that could exceed the timeout
        // on a busy machine. The commit still queues behind the write, and the test notices a lost
        // write.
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
    const handler = recording(handle, given.timeoutMs !== undefined) as () => unknown;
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

  /**
   * Prepares message names for comparison, ignoring any order that this configuration does not
   * guarantee.
   */
  const comparable = (names: readonly string[]) =>
    cell.order === 'plain'
      ? names.toSorted()
      : Object.groupBy(names, (name) => groups.get(name) ?? 'main');

  /**
   * The handler calls that received this message alone. A batch that fails is split, and only a
   * call with a single message counts as an attempt.
   */
  const runsOf = (name: string) =>
    calls.filter(({ names }) => names.length === 1 && names[0] === name);

  return {
    cell,
    ptk,
    emulator,
    /** The name of the subscription, which is also the name of its topic. */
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
    /** Writes one more record, called `name`, in the transaction of a handler call. */
    write: ({ context }: Call, name: string) =>
      store.write(ptk, context.transaction, subscription, { serial: ++serial, name }),
    /** A handler that succeeds, but whose transaction cannot commit. */
    rejectCommit: async ({ context }: Call) =>
      void (await store.writeInvalid(ptk, context.transaction)),
    stallCommit: ({ context }: Call) => store.stallCommit(emulator, context.transaction),
    /** Some I/O that the toolkit does not know about. */
    roundTrip: () => topic.getMetadata(),

    /**
     * Waits for `count` handler calls. Unlike `settled`, this does not trigger the work that is
     * stored in the database, so the worker must find that work by itself.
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
     * Starts a worker process, publishes the messages, and kills the process once `count` messages
     * are in its handler. Then lets the worker's leases expire.
     * @returns the names of the messages whose handler had started
     */
    async crash(
      count: number,
      { poolSize = 10, ...given }: Options & { poolSize?: number },
      drafts: readonly (string | Draft)[] = [],
    ) {
      // A lease lasts at least as long as the ack deadline.
      await ptk.pubsub.subscription(subscription).setMetadata({ ackDeadlineSeconds: 60 });
      // The worker's clock is frozen this far ahead: at the time by which nacked messages have been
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

    /** Starts consuming, by pull or by push, until the test ends. */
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

    /** Calls `connect` again, to simulate another process. */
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
     * Finishes the work that is due. Then checks which messages were handled and in what order, the
     * reasons of the dead letters, and that every message is acked.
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
