import type { FifoConfig } from '../src/runtime/consume/layers.ts';
import type { Runtime } from '../src/runtime/runtime.ts';
import { readOptions } from '../src/shared/core/options.ts';
import { fifoOptions } from '../src/shared/fifo/options.ts';
import type { PushService } from './push-service.ts';
import { type Configured, consumerOf, type LoadedSink, sinkService } from './sink-service.ts';

/** Runs the sink in order and once. `/relay` publishes what crashed publishers left, and delayed messages that are due. */
export async function fifoService<Transaction>(
  runtime: Runtime<Transaction>,
  sink: LoadedSink,
): Promise<PushService> {
  const consumer = { ...consumerOf(runtime, sink), fifo: streamRulesOf(runtime) };
  // Opens the store first: its probe has a time limit, and the look-up of the subscription has a
  // longer one.
  const pass = await runtime.relayOnce();
  const service = await sinkService(runtime, consumer, sink);
  const relay: typeof pass = (how) => pass(how).finally(runtime.registration.renewed);
  // Protection: the fifo function runs the relay on a schedule.
  return { ...service, commands: { ...service.commands, '/relay': relay } };
}

function streamRulesOf({ config: { settings, tuning }, publisher }: Configured): FifoConfig {
  const { FIFO_START_AT: startAt } = settings;
  const onPoison = {
    block: 'block',
    retry: 'retry',
    'dead-letter': 'deadLetter',
    divert: { divert: { publisher, topic: settings.FIFO_LANE_TOPIC } },
  } as const;
  const { maxAttempts, ...options } = readOptions(fifoOptions, {}, tuning);
  return {
    options: { ...options, ...(tuning.FIFO_MAX_ATTEMPTS?.trim() && { maxAttempts }) },
    early: settings.FIFO_EARLY,
    ...(settings.FIFO_ON_POISON && { onPoison: onPoison[settings.FIFO_ON_POISON] }),
    onNewEpoch: settings.FIFO_ON_NEW_EPOCH,
    ...(startAt !== '' && { startAt: startAt === 'first-seen' ? 'firstSeen' : Number(startAt) }),
    onMissing: settings.FIFO_ON_GAP,
  };
}
