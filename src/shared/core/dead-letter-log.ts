import type { DeadLetter } from './dead-letter.ts';
import { keyOrIdOf, type Message, traceIdOf } from './message.ts';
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
  parts.log.warn(
    { key, messageId: message.messageId, traceId: traceIdOf(message), reason, detail },
    'dead letter',
  );
}
