import {
  type PullRules,
  pullOptions,
  type SharedPull,
  startSharedPull,
} from '../../shared/backends/transports/pull.ts';
import type { DueSource } from '../../shared/execution/scheduling/due-source.ts';
import { settleSources } from '../../shared/execution/scheduling/request-driver.ts';
import { startSubscriptionSources } from '../background/subscription-sources.ts';
import { createControls, noControls } from '../consume/controls.ts';
import { openSubscriptionConsumer } from '../consume/open-consumer.ts';
import { alarmOf } from '../consume/retries.ts';
import { sharedRateOf } from '../consume/shared-rate.ts';
import type {
  RunningSubscription,
  SubscriptionConfig,
  SubscriptionConsumer,
  SubscriptionConsumerParts,
} from '../consume/subscription.ts';
import { storeTimeOf } from '../consume/subscription-streams.ts';
import { sweepingInPull } from '../consume/sweeps.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { KnownSubscription } from '../context/resources.ts';
import { watchLateSettings } from './late-settings.ts';

/**
 * Pulls the messages of a subscription into a consumer, and runs what is due later by timers. If
 * the subscription cannot be looked up at first, the consumer is replaced once it can, under the
 * same pull.
 * @throws NOT_FOUND, INVALID_SETTINGS
 */
export async function subscribe<Transaction>(
  context: RuntimeContext<Transaction>,
  config: SubscriptionConfig,
  parts: SubscriptionConsumerParts<Transaction>,
): Promise<RunningSubscription> {
  const { name, topic, pull: options, batch } = config;
  const controls = createControls(context, config, sharedRateOf(context, config));
  const { broker, resources, log, meter } = context;
  const { closing } = parts;
  const found = await resources.subscription(name, topic, () => storeTimeOf(context));
  let isUnread = found === 'unavailable';
  const open = (known: KnownSubscription | undefined) =>
    openSubscriptionConsumer(
      context,
      config,
      { ...parts, isUnread: () => isUnread },
      {
        known,
        controls,
        isOrdered: (): boolean => pull.isOrdered(),
        isHandingOver: () => controls.isPaused() || controls.isClosing(),
      },
    );
  let consuming = await open(found === 'unavailable' ? undefined : found);
  const { described } = consuming;
  const {
    deliver: handle,
    sweep,
    deadLetters,
  } = isUnread ? delegatingTo(() => consuming) : consuming;
  const client = await broker.pull(name);
  controls.follow(true);
  // Protection: a worker that starts during a pause handles no message.
  await context.directives.started();
  // Protection: a subscription does not start after close.
  if (closing.aborted) {
    controls.close(0);
    return { ...described, controls: noControls, tick: async () => [], async close() {} };
  }
  const isManualTime = context.emulator?.time.waitFor !== undefined;
  // An advance of manual time waits for each ack, a thousand times in a week of redeliveries.
  const ackDelayMs = isManualTime ? 1 : undefined;
  // The rate of a batch handler counts calls, so it must not limit the deliveries that fill them.
  const pullRules: PullRules = {
    ordering: described.known?.facts.ordering ?? 'unknown',
    pace: batch ? undefined : controls.pace,
    extendsEndlessly: true,
    ackDelayMs,
    handsOver: (message) => consuming.handsOver(message) || consuming.mustAvoidNack(message),
    mayStore: (message) => consuming.mayStore(message),
    // Such a wait takes real time, which an advance of manual time does not shorten.
    waitsInMemory: !isManualTime,
    // Batches fill every slot, also while their streams are fast.
    handlesWithoutSlot: !batch,
    retrySlots: batch?.retryDeliveries,
    startsPaused: controls.isPaused(),
  };
  // No await may follow: grpc-js leaks a stream that is cancelled a few microtasks after its start.
  const pull: SharedPull = startSharedPull(
    { ...client, handle, deadLetters, log, meter, options },
    pullRules,
  );
  const { slots } = pull;
  const startSweeps = withOneTimer(pull);
  const sharing = { roster: context.roster, group: [described.consumer, described.name] };
  context.roster.markLongLived();
  const startSources = () =>
    startSubscriptionSources(context, consuming, {
      inRequest: (pass) => pass(slots),
      timers: { scope: slots, alarm: alarmOf(context, controls.unlessPaused), sharing },
      startSweeps,
      hasFreeSlot: pull.hasFreeSlot,
      // During a pause or close there is no slot, and `run` only hands the message over.
      listenerOf: ({ begin, run, expect }) => ({
        expect,
        offer: (id) => (slots.mayBegin() ? begin : run)(id, slots),
      }),
    });
  let sources = startSources();

  const knownLater = Promise.withResolvers<KnownSubscription>();
  let incompatible: ReturnType<SharedPull['fault']>;
  const ownControls = controls.of(
    { ...pull, fault: () => incompatible ?? pull.fault() },
    consuming.healthLimits,
    () => consuming.shadowCounts(),
  );
  const stopWatch = isUnread
    ? watchLateSettings(context, config, {
        async adopt(known) {
          const next = await open(known);
          if (controls.isClosing()) return;
          const [old, oldSources] = [consuming, sources];
          consuming = next;
          sources = startSources();
          // The predecessors of its early messages will arrive at the new consumer.
          old.flush();
          knownLater.resolve(known);
          await oldSources.stop();
        },
        onDenied() {
          isUnread = false;
        },
        onIncompatible(reason) {
          incompatible = { state: 'refused', reason };
          log.error(
            { reason },
            'subscription paused: correct its settings, and restart the process',
          );
          ownControls.pause();
        },
      })
    : undefined;

  const runDue = (isLeftOut?: (source: DueSource) => boolean) =>
    controls.unlessPaused(
      sources.list().then((all) => settleSources(all.filter((source) => !isLeftOut?.(source)))),
    );
  return {
    ...described,
    ...(sweep && { sweep: sweepingInPull(context, pull, sweep) }),
    get known() {
      return consuming.described.known;
    },
    knownLater: knownLater.promise,
    controls: ownControls,
    // Timers run retried dead letters, of which there may be too many for one request to wait for.
    tick: async () => (pull.isPaused() ? [] : runDue(sources.isOfDeadLetters).then(() => [])),
    work: {
      calls: controls.admission.calls,
      isIdle: pull.isIdle,
      isPaused: pull.isPaused,
      flush: () => consuming.flush(),
      runDue,
    },
    async close(atMostMs = Number.POSITIVE_INFINITY) {
      const timeoutMs = Math.min(
        atMostMs,
        options.closeTimeoutMs ?? pullOptions.closeTimeoutMs.default,
      );
      await Promise.all([
        controls.close(timeoutMs),
        sources.stop(),
        pull.close({ timeoutMs }),
        stopWatch?.(),
      ]);
      await controls.recorded();
    },
  };
}

/** What a pull keeps of its consumer, for one that may be replaced. */
function delegatingTo(
  current: () => SubscriptionConsumer,
): Pick<SubscriptionConsumer, 'deliver' | 'sweep' | 'deadLetters'> {
  const { sweep, deadLetters } = current();
  return {
    deliver: (message, context) => current().deliver(message, context),
    sweep: sweep && ((...call) => (current().sweep ?? sweep)(...call)),
    deadLetters: {
      ...deadLetters,
      publish: (...letter) => current().deadLetters.publish(...letter),
    },
  };
}

/** A pull has one timer for sweeps, so a later call only replaces the sweep that it runs. */
function withOneTimer(pull: SharedPull): SharedPull['startSweeps'] {
  let current: Parameters<SharedPull['startSweeps']>[0] | undefined;
  return (sweep) => {
    const isFirst = current === undefined;
    current = sweep;
    if (isFirst) pull.startSweeps((...call) => (current ?? sweep)(...call));
  };
}
