import type { DeadLetter } from './dead-letter.ts';
import { keyOrIdOf, logIdsOf, type Message } from './message.ts';
import type { DeadLetters, Log } from './ports.ts';

/** Publishes a dead letter, and logs it with the key under which it is stored. */
export async function publishDeadLetter(
  parts: { readonly log: Log; readonly deadLetters: DeadLetters },
  message: Message,
  verdict: DeadLetter,
): Promise<void> {
  await parts.deadLetters.publish(message, verdict);
  const {
    key = parts.deadLetters.storedKeyOf?.(message) ?? keyOrIdOf(message),
    reason,
    detail,
  } = verdict;
  parts.log.warn({ key, ...logIdsOf(message), reason, detail }, 'dead letter');
}
