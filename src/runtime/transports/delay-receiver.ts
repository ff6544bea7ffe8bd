import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { createPush, type PushAnswer } from '../../shared/backends/transports/push.ts';
import type { VerdictHandler } from '../../shared/core/delivery.ts';
import { textOf } from '../../shared/core/errors.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { delayConsumer } from '../../shared/core/names.ts';
import { createDelay } from '../../shared/delay/on-message.ts';
import { duringRequests } from '../../shared/execution/scheduling/request-driver.ts';
import { expireEveryMs, expirySource } from '../background/expiry.ts';
import type { RuntimeContext } from '../context/context.ts';
import { deadLettersOf } from '../context/dead-letters.ts';
import { lookUpPauseMs } from '../context/decide-look-ups.ts';
import type { HttpCall } from '../context/http.ts';
import type { RuntimeDelays } from '../delays/delays.ts';

type ReceiverContext<Transaction> = RuntimeContext<Transaction> & {
  readonly delays: RuntimeDelays<Transaction>;
};

/** Answers a push to the delay function. */
export type DelayReceiver = (call: Omit<HttpCall, 'readBody'>) => Promise<PushAnswer>;

/**
 * Turns pushed messages with a due time into tasks.
 * @param onInput called with the topic of each message; it must not reject
 */
export async function openDelayReceiver<Transaction>(
  runtime: ReceiverContext<Transaction>,
  onInput?: (topic: string) => Promise<void>,
): Promise<DelayReceiver> {
  const { config, broker, system, log } = runtime;
  const { DELAY_MODE, SUBSCRIPTION: name } = config.settings;
  const [parts] = await Promise.all([runtime.delays.services(), runtime.tasks.load()]);
  const topicOf = topicsOf(runtime);
  const noteInput = (from: string) =>
    topicOf(from).then((topic) => (topic ? onInput?.(topic) : undefined));
  const subscription =
    name === ''
      ? undefined
      : broker.subscription(fullSubscriptionName(name, config.projectId)).name;
  // If no variable names the subscription, the first message identifies it.
  void noteInput(subscription ?? '');
  const handlerless = DELAY_MODE === 'handler-less';
  // A handler-less function keeps the store out of a message's path, so a message that waits here
  // may be published twice.
  const store = !handlerless && { store: (await runtime.store()).records };
  const handle = createDelay({
    ...parts,
    ...store,
    handlerless,
    topicOf,
  });
  if (!handlerless) runtime.registration.delays(parts.release);
  const handleAndNote: VerdictHandler = (message, context) => {
    // No message waits for the look-up. An instance that loses its CPU continues in its next request.
    if (onInput) void noteInput(message.subscription);
    return handle(message, context);
  };
  const deadLetters = deadLettersOf(runtime, {
    consumer: delayConsumer,
    mode: 'off',
    mayBeReadOnly: true,
  });
  const strays = deadLetters.topic === undefined ? undefined : deadLetters;
  const push = createPush({
    handle: handleAndNote,
    deadLetters,
    strays,
    system,
    log,
    subscription,
  });
  const expire = duringRequests(expirySource(runtime, 1), expireEveryMs, system.clock, log);
  return async (request) => {
    runtime.registration.touch();
    return (await Promise.all([push(request), expire()]))[0];
  };
}

/** Only a warning, because this setup works with a filter. */
const isFinalToo =
  'FINAL_TOPIC is the topic of SUBSCRIPTION, which pushes here: without a filter its consumers get a delayed message at once, and drop it when it is due';

/**
 * Looks up the topic of a subscription, once for each. A subscription that may not be read has
 * none.
 */
function topicsOf({
  config,
  broker,
  system: { clock },
  log,
}: RuntimeContext): (subscription: string) => Promise<string | undefined> {
  const known = new Map<string, Promise<string | undefined>>();
  /** When to repeat a look-up that has failed. */
  const againAtMs = new Map<string, number>();
  const read = async (subscription: string) => {
    try {
      const [{ topic }] = await broker.subscription(subscription).getMetadata();
      if (topic === config.delays.finalTopic) log.warn({ subscription, topic }, isFinalToo);
      return topic ?? undefined;
    } catch (error) {
      log[againAtMs.has(subscription) ? 'debug' : 'warn'](
        { subscription, reason: textOf(error) },
        'could not read the subscription, so it is unknown whether a message is already on its target topic',
      );
      // A grant may still be propagating.
      const pause = codeOf(error) === grpcCode.permissionDenied ? 'longest' : 'shortest';
      againAtMs.set(subscription, clock.monotonicMs() + lookUpPauseMs[pause]);
      return undefined;
    }
  };
  return async (subscription) => {
    if (subscription === '') return undefined;
    if (clock.monotonicMs() >= (againAtMs.get(subscription) ?? Number.POSITIVE_INFINITY)) {
      againAtMs.set(subscription, Number.POSITIVE_INFINITY);
      known.delete(subscription);
    }
    return known.getOrInsertComputed(subscription, () => read(subscription));
  };
}
