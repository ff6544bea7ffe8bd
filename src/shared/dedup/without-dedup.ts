import type { DeliveryContext } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { notStarted } from '../execution/decide.ts';
import { decideNext, policyOf } from '../execution/decide-retry.ts';
import type { Executor } from '../execution/executor.ts';
import { basicRetryPlan } from '../execution/retry-plan.ts';
import type { KeyLayer } from './key-layer.ts';
import { dedupOptions } from './options.ts';
import type { StreamTurn } from './strategy.ts';

/** Replaces the key layer where every delivery runs. */
export function withoutDedup(consumer: string, executor: Executor): KeyLayer {
  const run = async (message: Message, context: DeliveryContext, turn?: StreamTurn) => {
    const holds = turn ? [turn.hold] : [];
    const job = { message, context, holds, hasOneAttempt: turn?.hasOneAttempt };
    return (await executor.execute([job]))[0] ?? notStarted;
  };
  return {
    rules: { consumer },
    ttlMs: dedupOptions.ttlSeconds.default * 1_000,
    executor,
    runInStream: run,
    async deliver(message, context) {
      const outcome = await run(message, context);
      const { kind, verdict } = decideNext(
        outcome,
        1,
        policyOf(basicRetryPlan, { outcome, message }),
        0,
      );
      executor.report(outcome, kind);
      return verdict;
    },
  };
}
