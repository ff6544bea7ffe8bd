import { ack, type VerdictHandler } from '../../../src/shared/core/delivery.ts';
import { forwarded } from '../../../src/shared/core/forwarded-messages.ts';
import { attribute, dedupKeyOf, senderOf } from '../../../src/shared/core/message.ts';
import {
  delayCountOf,
  targetOf,
  withoutInstructions,
} from '../../../src/shared/delay/attributes.ts';
import { planDelay } from '../../../src/shared/delay/decide.ts';
import { createDelay, type DelayParts } from '../../../src/shared/delay/on-message.ts';
import { keepMsUntil, pack } from '../../../src/shared/delay/payloads.ts';
import { createDelayTask, nextHop } from '../../../src/shared/delay/tasks.ts';

/** With `unentered`, a message without an id gets a task that carries it, and no ledger entry. */
export type DelaySetup = Partial<DelayParts> & { readonly unentered?: boolean };

export const unentered: DelaySetup = { unentered: true };

/** `createDelay`, or with `unentered` what releases up to 0.7.0 did with `DELAY_LEDGER=ids`. */
export function delayOf({ unentered, ...parts }: DelayParts & DelaySetup): VerdictHandler {
  const current = createDelay(parts);
  if (!unentered) return current;
  return async (message, context) => {
    const nowMs = parts.system.clock.nowMs();
    const plan = planDelay(message, nowMs, { defaultMs: 0, holdMs: 0, isLedgered: false });
    if (plan.kind !== 'task' || attribute.delayId in message.attributes)
      return current(message, context);
    const { dueAtMs } = plan;
    const [source, key] = [message.subscription, dedupKeyOf(message)];
    const [target, sender] = [targetOf(message, parts), senderOf(message, key)];
    const isFinal = target === parts.finalTopic;
    const instruction = `${plan.instruction}${isFinal ? '' : ` to ${target}`}${sender ? ` from ${sender}` : ''}`;
    const delayCount = delayCountOf(message);
    const packed = await pack(
      parts.payloads,
      withoutInstructions(forwarded(message, key)),
      [source, key, instruction, delayCount],
      keepMsUntil(dueAtMs, nowMs),
    );
    await createDelayTask(parts.scheduler, parts.queues, {
      v: 1,
      source,
      key,
      instruction,
      hop: 1,
      dueAtMs,
      scheduledForMs: nextHop(message.publishTimeMs ?? nowMs, dueAtMs),
      ...(!isFinal && { target }),
      ...packed,
      ...('payload' in packed && { delayCount }),
    });
    return ack('scheduled');
  };
}
