import type { DeadLetter } from './dead-letter.ts';
import { keyOrIdOf, logIdsOf, type Message } from './message.ts';
import type { DeadLetters, Log } from './ports.ts';

/** Logs a message that has become a dead letter, with the key under which it is stored. */
export function logDeadLetter(
  parts: { readonly log: Log; readonly deadLetters: DeadLetters },
  message: Message,
  verdict: DeadLetter,
): void {
  const {
    key = parts.deadLetters.storedKeyOf?.(message) ?? keyOrIdOf(message),
    reason,
    detail,
  } = verdict;
  parts.log.warn({ key, ...logIdsOf(message), reason, detail }, 'dead letter');
}
