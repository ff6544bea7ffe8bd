import { attribute } from '../../shared/core/message.ts';
import { respellingIn } from '../../shared/core/misspelled-attributes.ts';
import type { Job } from '../../shared/execution/job.ts';
import { isDeadLetter } from '../../shared/failures/redrive/restore.ts';

type Reader = {
  /** Its sink gets the instructions with the message, and may pass them on. */
  readonly deliverEarly: boolean | undefined;
  /** It may read the delay function's input, whose messages have these instructions. */
  readonly mayReadDelayInput: boolean;
};

/**
 * Why a function does not give a message to its sink: it has an instruction that the function cannot
 * follow. An operator who retries the dead letter has it delivered as it is.
 */
export function refusalOf({ message, context }: Job, reader: Reader): string | undefined {
  const { attributes } = message;
  const isLastReader = !reader.deliverEarly && !reader.mayReadDelayInput;
  const unread = isLastReader ? [attribute.cancel, attribute.delayId, attribute.target] : [];
  const name = unread.find((one) => one in attributes);
  const refusal =
    // The delay function has checked these names, and has removed the right spellings.
    (attribute.delayCount in attributes ? undefined : respellingIn(attributes)) ??
    (name && `only the delay function follows ${name}; publish the message to its topic`);
  return context.deliverySource === 'deadLetter' || isDeadLetter(message) ? undefined : refusal;
}
