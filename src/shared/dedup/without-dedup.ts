import { type DeliveryContext, extendContext, type LayerParts, nack } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { notStarted } from '../execution/decide.ts';
import { decideNext, policyOf } from '../execution/decide-retry.ts';
import type { Executor } from '../execution/executor.ts';
import type { RetryPlan } from '../execution/retry-plan.ts';
import type { KeyLayer } from './key-layer.ts';
import { dedupOptions } from './options.ts';
import type { StreamTurn } from './strategy.ts';

/** Replaces the key layer where every delivery runs. Only a stored retry counts attempts. */
export function withoutDedup(
  { consumer, system }: LayerParts,
  executor: Executor,
  plan: RetryPlan,
): KeyLayer {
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
    async deliver(message, context: DeliveryContext) {
      if (context.checkOnly) return nack('early');
      const attempt = (context.failures ?? 0) + 1;
      const outcome = await run(message, extendContext(context, { attempt }));
      const random = outcome.kind === 'failed' && plan.backOff ? system.random() : 0;
      const { kind, verdict } = decideNext(outcome, attempt, policyOf(plan, context), random);
      executor.report(outcome, kind);
      return verdict;
    },
  };
}
