import { pullOptions } from '../shared/backends/transports/pull.ts';
import { closedConnection, failOwnCall } from '../shared/core/errors.ts';
import { shortName } from '../shared/core/names.ts';
import { refuseInsideTransaction } from '../shared/core/open-transaction.ts';
import type { Environment } from '../shared/core/options.ts';
import { createTimerGroup } from '../shared/core/time.ts';
import type { CancelOutcome } from '../shared/delay/decide.ts';
import type { UserHandler } from '../shared/execution/executor.ts';
import type { DueResult } from '../shared/execution/scheduling/due-source.ts';
import type { RelayPass } from '../shared/outbox/relay.ts';
import { createBackground } from './background/background.ts';
import { createGauges, type ReadGauges } from './background/gauges.ts';
import { type Tick, tick, workHandlerOf } from './background/tick.ts';
import type { Config } from './config/config.ts';
import type { Controls } from './consume/controls.ts';
import { type Health, healthOf } from './consume/health.ts';
import type {
  RunningSubscription,
  SubscriptionConfig,
  SubscriptionConsumerParts,
} from './consume/subscription.ts';
import { createRuntimeContext, type RuntimeContext } from './context/context.ts';
import type { HttpHandler } from './context/http.ts';
import { withFields } from './context/log.ts';
import type { Outgoing, Published } from './context/message.ts';
import type { Ports } from './context/ports.ts';
import { createReadiness } from './context/readiness.ts';
import { createRuntimeDelays, type RuntimeDelays } from './delays/delays.ts';
import { createSettling } from './local/settled.ts';
import { createPlatform } from './platform.ts';
import { createCommitPublisher } from './publish/commit-publisher.ts';
import { createPublishing } from './publish/publisher.ts';
import './shared-sockets.ts';
import { beforeKill, shutdownLimits } from './shutdown.ts';
import { createCallers } from './transports/caller-auth.ts';
import { type ReceiverConfig, type RunningReceiver, receive } from './transports/receive.ts';
import { subscribe } from './transports/subscribe.ts';

/** The assembled product, for `connect`, the deployables and the operator's tools. */
export interface Runtime<Transaction = unknown>
  extends RuntimeContext<Transaction>,
    Publishing<Transaction>,
    Consuming,
    BackgroundWork,
    Lifecycle {}

interface Publishing<Transaction> {
  /**
   * Publishes messages, or writes them in a transaction. They are copied before the call returns.
   * @param transaction `false` publishes at once, even inside a transaction
   */
  publish(
    topic: string,
    messages: readonly Outgoing[] | Promise<readonly Outgoing[]>,
    transaction: Transaction | false | undefined,
  ): Promise<Published[]>;
  /** Runs a transaction and then finishes what it published. `work` may call `flush`. */
  transaction<T>(work: (transaction: Transaction) => T | Promise<T>): Promise<T>;
  /** Schedules, changes and releases delayed messages. */
  readonly delays: RuntimeDelays<Transaction>;
  /** Cancels a delayed message in a transaction. */
  cancelWithin(transaction: Transaction, id: string): Promise<CancelOutcome>;
  /** Waits for the calls in flight, and finishes what this process wrote. */
  flush(): Promise<void>;
}

type Subscribed = Pick<Controls, 'pause' | 'resume'> & { close(): Promise<void> };
type Receiver = Subscribed &
  Pick<RunningReceiver, 'listener' | 'event'> &
  Pick<HttpHandler, 'fetch'>;

interface Consuming {
  /** Pulls a subscription until it is closed. */
  subscribe(subscription: SubscriptionConfig, handler: UserHandler): Promise<Subscribed>;
  /** Handles the pushes of a subscription until it is closed. */
  receive(subscription: ReceiverConfig, handler: UserHandler): Promise<Receiver>;
  /** The same for a deployed function, which has its own server and is never closed. */
  openReceiver(subscription: ReceiverConfig, handler: UserHandler): Promise<RunningReceiver>;
  /** The subscriptions that this runtime handles now. */
  readonly subscriptions: ReadonlySet<RunningSubscription>;
}

interface BackgroundWork {
  /** Starts the timers of the relay and of other due work, if this process relays. */
  startBackground(): Promise<void>;
  /** Runs those timers until `stop`, for `pubsub-toolkit relay`. */
  runBackground(onPass?: (pass: RelayPass) => void): Promise<{ stop(): Promise<void> }>;
  /** Opens a relay with its own settings. Each call of the result makes one pass. */
  relayOnce(
    tuning?: Environment,
  ): Promise<(how?: { readonly signal?: AbortSignal }) => Promise<RelayPass>>;
  /** Makes one pass that releases the delayed messages that are due. */
  releaseDue(): Promise<DueResult>;
  /** Makes one pass of all background work, for a process without timers. */
  tick(): Promise<Tick>;
  /** Answers a schedule's request with a tick. */
  readonly work: HttpHandler;
  /** Sets the reader of the gauges. `connect` passes that of the operator, before any other call. */
  reportGauges(read: ReadGauges): void;
  /** On the toolkit's emulator, makes this runtime part of every connection's `settled`. */
  joinSettling(): void;
  /** On that emulator, waits until no connection has work that is due. */
  settled(options?: { readonly timeoutMs?: number | undefined }): Promise<void>;
}

interface Lifecycle {
  /** The state of the subscriptions, without a request. */
  health(): Health;
  /** Whether all stores that this runtime has opened respond. */
  isReady(): Promise<boolean>;
  /** Makes a call that `close` waits for. @throws SERVICE_UNAVAILABLE after `close` */
  whileOpen<T>(call: () => Promise<T>): Promise<T>;
  /** How many transactions of handlers the database's pool allows; `undefined` without a pool. */
  handlerConnections(): Promise<number | undefined>;
  /**
   * Ends the subscriptions, then the calls in flight, then flushes and ends the background work,
   * then the clients.
   */
  close(): Promise<void>;
  /** Like `close`, but also closes the caller's clients within the same time limit. */
  closeWith(closeClients?: () => Promise<void>): Promise<void>;
}

/**
 * Assembles the product from a configuration and its ports. Nothing is opened or sent before the
 * first call.
 */
export function createRuntime<Transaction>(
  config: Config,
  ports: Ports<Transaction>,
): Runtime<Transaction> {
  const context = createRuntimeContext(config, ports);
  const { store, records, registration, system, log } = context;
  const subscriptionTimers = createTimerGroup(system, ports.hasClosedStore);
  const contextOf = ({ name }: SubscriptionConfig) => ({
    ...context,
    system: subscriptionTimers.system,
    log: name === '' ? log : withFields(log, { subscription: shortName(name) }),
  });
  const receivers = new Set<RunningReceiver>();
  const delays: RuntimeDelays<Transaction> = createRuntimeDelays(
    context,
    async (wakeUp) =>
      [...receivers].find(({ name }) => shortName(name) === wakeUp.subscription)?.wake(wakeUp),
    (id, generation) => publishing.cancelOwing(id, generation),
  );
  const subscriptions = new Set<RunningSubscription>();
  let readGauges: ReadGauges = () => Promise.reject(new Error('reportGauges was not called'));
  const gauges = createGauges(context, () => readGauges());
  const background = createBackground(context, delays, subscriptions, gauges.source);
  const platform = createPlatform(context, receivers, background.setTimers);
  const commits = createCommitPublisher(context, { ...background, ...platform });
  const publishing = createPublishing(context, background, delays.forPublish, commits.written);
  const callers = createCallers(context);
  const closeCalled = new AbortController();
  const runningHooks = new Set<Promise<unknown>>();
  const inFlight = new Set<Promise<unknown>>();
  const settling = createSettling(context, {
    subscriptions,
    calls: () => inFlight.size + runningHooks.size,
    runDue: background.runDue,
  });
  let isClosed = false;
  let closing: Promise<void> | undefined;

  const checkOpen = () => {
    if (isClosed) throw closedConnection();
  };

  const whileOpen = async <T>(call: () => Promise<T>): Promise<T> => {
    checkOpen();
    const work = call();
    inFlight.add(work);
    try {
      return await work;
    } catch (error) {
      return failOwnCall(error);
    } finally {
      inFlight.delete(work);
    }
  };

  const shutDown = async (
    closeClients?: () => Promise<void>,
    handlersMs?: number,
  ): Promise<void> => {
    const closeSubscriptions = () =>
      Promise.all([...subscriptions].map((subscription) => subscription.close(handlersMs)));
    closeCalled.abort();
    const left = settling.leave();
    // Handlers and transactions may publish until they are done.
    await Promise.all([
      closeSubscriptions(),
      commits.transactionsEnded(handlersMs ?? pullOptions.closeTimeoutMs.default),
    ]);
    await Promise.all(runningHooks);
    isClosed = true;
    await Promise.allSettled(inFlight);
    // A subscribe call that was in flight may have started to pull.
    // Protection: close ends subscriptions that started meanwhile.
    await closeSubscriptions();
    await left;
    await Promise.all([
      context.meter.close(),
      gauges.close(),
      registration.close(),
      context.projectGuard.saving(),
      publishing.close().finally(background.stop).finally(delays.close),
    ]);
    await ports.close?.();
    await closeClients?.();
  };

  const closeWith = (closeClients?: () => Promise<void>) => {
    // An abandoned handler keeps its leases and its timeout, which must not keep the process alive.
    const close = (handlersMs?: number) =>
      shutDown(closeClients, handlersMs).finally(subscriptionTimers.unref);
    closing ??= platform.isKilledSoon()
      ? beforeKill(system.clock, log, close(shutdownLimits.handlersMs))
      : close();
    return closing;
  };

  /**
   * What the sequencer records after a publish, or leaves to a relay, must not wait for the next
   * request.
   */
  let leftCount = 0;
  const publishInRequest: typeof publishing.publish = async (...call) => {
    let published: Published[] | undefined;
    try {
      published = await publishing.publish(...call);
      return published;
    } finally {
      if (published?.some(({ sequence, dueAt }) => sequence !== undefined && !dueAt) !== false)
        await publishing.flush();
      const hasLeft = leftCount !== publishing.leftCount();
      leftCount = publishing.leftCount();
      // Protection: a publish that leaves an outbox entry schedules a wake-up.
      if (hasLeft) await platform.check();
    }
  };

  const partsOf = (handler: UserHandler): SubscriptionConsumerParts<Transaction> => ({
    handler,
    onFailure: settling.onFailure,
    waitForHook(running) {
      runningHooks.add(running);
      void running.then(() => runningHooks.delete(running));
    },
    startBackground: background.start,
    closing: closeCalled.signal,
    write: publishing.send,
  });

  const added = (
    running: RunningSubscription,
    { consumer, pull }: SubscriptionConfig,
    delivery: 'pull' | 'push',
  ) => {
    subscriptions.add(running);
    let unregister = registration.handles({ ...running, consumer, delivery });
    void running.knownLater?.then((known) => {
      if (subscriptions.has(running))
        unregister = registration.handles({ ...running, known, consumer, delivery });
    });
    return {
      pause: running.controls.pause,
      resume: running.controls.resume,
      async close() {
        await platform.close(running, pull);
        unregister();
        subscriptions.delete(running);
        receivers.delete(running as RunningReceiver);
      },
    };
  };

  const startReceiver = async (subscription: ReceiverConfig, handler: UserHandler) => {
    const running = await receive(contextOf(subscription), subscription, {
      ...partsOf(handler),
      callers,
      delays,
      shared: config.preset.hasTicks ? background.sources : async () => [],
      // Protection: a request waits for what its handler sent.
      beforeAnswer: () => Promise.all(runningHooks).then(commits.ended),
    });
    receivers.add(running);
    context.dueWork.hasReceiver = true;
    const controls = added(running, subscription, 'push');
    await platform.receives(subscription);
    return { running, controls };
  };

  const runTick = () =>
    whileOpen(() => {
      context.dueWork.isRun = true;
      // Protection: a tick runs the relay.
      return tick(background.pass(), subscriptions).finally(registration.renewed);
    });

  const probes = [
    async () => (await store.opened())?.ready(),
    async () => (await records.opened())?.get('ready'),
  ];
  return {
    ...context,
    delays,
    whileOpen,
    handlerConnections: () => whileOpen(async () => (await context.store()).handlerSlots?.capacity),
    subscriptions,
    relayOnce: background.relayOnce,
    releaseDue: () => background.releaseDue(),
    async flush() {
      checkOpen();
      await background.flush(Promise.allSettled([...inFlight]).then(publishing.flush));
    },
    health: () => healthOf(subscriptions, closeCalled.signal.aborted),
    reportGauges(read) {
      readGauges = read;
    },
    settled: settling.settled,
    joinSettling: settling.join,
    startBackground: background.start,
    runBackground: background.run,
    isReady: createReadiness(probes, system.clock, log),
    publish: (topic, messages, transaction) =>
      whileOpen(async () => {
        if (transaction === undefined) refuseInsideTransaction('publish');
        registration.publishes();
        return transaction || platform.mayLoseCpu() !== 'certain'
          ? publishing.publish(topic, messages, transaction || undefined)
          : publishInRequest(topic, messages, undefined);
      }),
    cancelWithin: publishing.cancelWithin,
    // Not a call in flight, because `flush` would wait for it.
    async transaction(work) {
      checkOpen();
      return commits.transaction(work);
    },
    tick: runTick,
    work: workHandlerOf(context, callers.checkWork, runTick),
    subscribe: (subscription, handler) =>
      whileOpen(async () => {
        const onStarted = subscription.check && (await subscription.check(context, subscription));
        await platform.pulls(subscription);
        context.dueWork.isRun = true;
        const running = await subscribe(contextOf(subscription), subscription, partsOf(handler));
        gauges.startWithoutRelay();
        const controls = added(running, subscription, 'pull');
        if (onStarted) await onStarted();
        return controls;
      }),
    receive: (subscription, handler) =>
      whileOpen(async () => {
        const onStarted = subscription.check && (await subscription.check(context, subscription));
        const { running, controls } = await startReceiver(subscription, handler);
        if (onStarted) await onStarted();
        const { listener, event } = running;
        return { ...controls, listener, fetch: listener.fetch, event };
      }),
    openReceiver: async (subscription, handler) =>
      (await startReceiver(subscription, handler)).running,
    close: () => closeWith(),
    closeWith,
  };
}
