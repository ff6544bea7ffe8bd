import { expireEveryMs, expirySource } from '../src/runtime/background/expiry.ts';
import { consumerNameWarning, type Settings } from '../src/runtime/config/settings.ts';
import type { ConsumerConfig, Sink } from '../src/runtime/consume/layers.ts';
import { deadLettersOf } from '../src/runtime/context/dead-letters.ts';
import { holdUnlessDelayInput } from '../src/runtime/delays/input-topics.ts';
import type { Runtime } from '../src/runtime/runtime.ts';
import type { RunningReceiver } from '../src/runtime/transports/receive.ts';
import { createPushReader } from '../src/shared/backends/transports/push.ts';
import { invalid, textOf } from '../src/shared/core/errors.ts';
import { fullSubscriptionName } from '../src/shared/core/message.ts';
import { readOptions } from '../src/shared/core/options.ts';
import { warnOnce } from '../src/shared/core/warn-once.ts';
import { readingOfSettings } from '../src/shared/dedup/keys/keys.ts';
import { dedupOptions } from '../src/shared/dedup/options.ts';
import type { Reconcile } from '../src/shared/dedup/run.ts';
import type { UserHandler } from '../src/shared/execution/executor.ts';
import { duringRequests } from '../src/shared/execution/scheduling/request-driver.ts';
import { ignoredSettingsOf } from './decide-ignored-settings.ts';
import { sinkTimeoutMsOf, sinkTimeoutWarningOf } from './decide-sink-timeouts.ts';
import type { PushService } from './push-service.ts';
import { scopeWithRequestDomain } from './request-domain.ts';

// What the dedup, fifo and route functions share: the receiver of `receive`, configured by variables.

export type LoadedSink = { readonly handle: Sink; readonly reconcile?: Reconcile | undefined };

/** After a longer sweep, the same request has no time left for the stored retries. */
const shortSweepMs = 5_000;

/**
 * `/sweep` runs the stored work that no request or wake-up has run: parked messages, retries, and
 * retried dead letters.
 * @throws INVALID_SETTINGS if the subscription has incompatible settings
 */
export async function sinkService<Transaction>(
  runtime: Runtime<Transaction>,
  consumer: ConsumerConfig,
  { handle }: LoadedSink,
): Promise<PushService> {
  const { config, system, log, isReady } = runtime;
  const { SUBSCRIPTION, SINK_CONCURRENCY, SINK_DELIVER_EARLY, SINK_RATE_PER_SECOND } =
    config.settings;
  const name = SUBSCRIPTION && fullSubscriptionName(SUBSCRIPTION, config.projectId);
  // Every message will need the client, and the first one would wait for it under its lease.
  if (sinkTopicOf(runtime)) await runtime.broker.load();
  const deadLetters = deadLettersOf(runtime, { consumer: consumer.name });
  const strays = deadLetters.topic === undefined ? undefined : deadLetters;
  const receiver: RunningReceiver = await runtime.openReceiver(
    {
      name,
      topic: undefined,
      consumer,
      pull: { concurrency: Number(SINK_CONCURRENCY) },
      token: 'platform',
      scope: scopeWithRequestDomain(),
      // A topic gets the due time with the message, and may be the delay function's input.
      deliverEarly: sinkTopicOf(runtime) !== undefined || SINK_DELIVER_EARLY === 'on',
      holdUntil: holdUnlessDelayInput(runtime, () =>
        config.preset.isRoute ? undefined : receiver.known?.topic,
      ),
      timeoutMs: sinkTimeoutMsOf(config),
      perSecond: Number(SINK_RATE_PER_SECOND) || undefined,
      readMessage: createPushReader(
        { strays, system, log, subscription: name || undefined },
        needsMessageIds(config.settings),
      ),
    },
    handle as UserHandler,
  );
  const checkTimeout = (known: typeof receiver.known) => {
    const warning = sinkTimeoutWarningOf(config, known?.facts.ackDeadlineSeconds);
    if (warning) warnOnce(log, warning);
  };
  checkTimeout(receiver.known);
  void receiver.knownLater?.then(checkTimeout);
  const expire = duringRequests(expirySource(runtime, 1), expireEveryMs, system.clock, log);

  const runRetries = async (): Promise<number> => {
    if (name === '') return 0;
    try {
      const pass = await receiver.tick();
      return pass.reduce((sum, { counts, done }) => sum + (counts === 'retries' ? done : 0), 0);
    } catch (error) {
      if (config.wakeUps.hasQueue) throw error;
      // Without a queue it stores no retry, so its database may lack the indexes.
      warnOnce(log, 'stored retries not read; run pubsub-toolkit doctor', {
        reason: textOf(error),
      });
      return 0;
    }
  };
  const sweep = async () => {
    const startedAtMs = system.clock.monotonicMs();
    const found = await receiver.sweepAll();
    const isLong = system.clock.monotonicMs() - startedAtMs > shortSweepMs;
    const isLeftToTask = isLong && (await receiver.wakeNow?.());
    const retries = await (isLeftToTask ? Promise.resolve(0) : runRetries()).finally(
      runtime.registration.renewed,
    );
    return { ...found, ...(retries > 0 && { retries }) };
  };

  return {
    async push(request) {
      return (await Promise.all([receiver.answer(request), expire()]))[0];
    },
    commands: { '/sweep': sweep },
    isReady,
  };
}

/** Without metadata, only a key from the data recognises a redelivery. */
const needsMessageIds = ({ DEDUP_MODE: mode, DEDUP_KEY: key }: Settings): boolean =>
  mode !== 'off' && !key.startsWith('payload');

export type Configured = Pick<Runtime, 'config' | 'publisher' | 'log'>;

export const sinkTopicOf = ({ config }: Configured): string | undefined =>
  /^topic:(.+)$/s.exec(config.settings.SINK)?.[1];

/** The consumer that the variables describe. @throws INVALID_SETTINGS */
export function consumerOf({ config, log }: Configured, { reconcile }: LoadedSink): ConsumerConfig {
  const { settings } = config;
  const { CONSUMER: name, DEDUP_MODE: mode } = settings;
  const dedup = readOptions(dedupOptions, {}, config.tuning);
  const keys = readingOfSettings(settings);
  const doubt = consumerNameWarning(settings);
  if (doubt) log.warn({ consumer: name }, doubt);
  const ignored = ignoredSettingsOf(settings, reconcile !== undefined);
  if (ignored.length > 0) throw invalid(ignored.join('. '));
  const lease = {
    shadow: mode === 'shadow',
    onMissingKey: settings.DEDUP_MISSING_KEY === 'run' ? 'run' : 'deadLetter',
    onOutage: settings.DEDUP_ON_OUTAGE,
    effects: settings.DEDUP_EFFECTS,
    ...(reconcile && { reconcile }),
  } as const;
  return { name, mode: mode === 'inbox' || mode === 'off' ? mode : 'lease', dedup, keys, lease };
}
