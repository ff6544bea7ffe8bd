import { textOf } from '../../shared/core/errors.ts';
import {
  isDelayInput,
  recordDelayInput,
  renewInputEveryMs,
} from '../../shared/delay/input-record.ts';
import type { HoldUntil } from '../consume/early-messages.ts';
import type { RuntimeContext } from '../context/context.ts';
import { probe } from '../context/readiness.ts';

// On the delay function's input topic, a due time is a request to that function. Another function
// that reads the topic, for example for an audit log, must pass such a request on at once.

type Parts = Pick<RuntimeContext, 'config' | 'store' | 'system' | 'log'>;

const checkEveryMs = 60_000;
/** A delay function that starts for a message has recorded its topic by then. */
const recordedAfterMs = 10_000;

/** For the delay function. @returns a function that records a topic, and never rejects */
export function createInputRecorder({ config, store, system: { clock }, log }: Parts) {
  const dueAtMs = new Map<string, number>();
  return async (topic: string): Promise<void> => {
    // The consumers of the final topic must wait.
    if (topic === config.delays.finalTopic || clock.nowMs() < (dueAtMs.get(topic) ?? 0)) return;
    dueAtMs.set(topic, clock.nowMs() + checkEveryMs);
    try {
      const recording = store().then(({ releases }) => recordDelayInput(releases, topic));
      await probe(config.settings, clock, 'the database', recording);
      dueAtMs.set(topic, clock.nowMs() + renewInputEveryMs);
    } catch (error) {
      log.debug({ topic, reason: textOf(error) }, 'input topic not recorded');
    }
  };
}

/**
 * Holds a message until it is due, unless its topic is the input of a delay function.
 * @param topicOf `undefined` for a route, which always waits, and for an unknown subscription
 */
export function holdUnlessDelayInput(
  { config, store, system: { clock } }: Parts,
  topicOf: () => string | undefined,
): HoldUntil {
  let known: { readonly isInput: boolean; readonly atMs: number } | undefined;
  return async ({ publishTimeMs = 0 }, dueAtMs) => {
    const [topic, nowMs] = [topicOf(), clock.nowMs()];
    if (!topic || !config.hasDatabase) return dueAtMs;
    if (!known || nowMs - known.atMs >= checkEveryMs) {
      const reading = store().then(({ releases }) => isDelayInput(releases, topic));
      const isInput = await probe(config.settings, clock, 'the database', reading).catch(
        () => undefined,
      );
      const isUncertain = !isInput && !known && nowMs < publishTimeMs + recordedAfterMs;
      if (isInput === undefined || isUncertain) return Math.min(dueAtMs, nowMs + recordedAfterMs);
      known = { isInput, atMs: nowMs };
    }
    return known.isInput ? undefined : dueAtMs;
  };
}
