import { isGivenUp } from '../../shared/dedup/record.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { closingOf } from '../../shared/failures/dead-letters/decide.ts';
import type { Finding } from './describe.ts';
import type { LetterFacts, MessageFacts } from './facts.ts';

const ended = (cause: Finding['cause'], sinceMs: number | undefined): Finding => ({
  cause,
  level: 'ok',
  sinceMs,
});

/**
 * How a publisher or an operator has ended a message that no dedup record shows as handled. A cursor
 * cannot tell: it passes a tombstone or a dead letter as it does a handled message.
 * @param passed whether its stream has passed it
 */
export function ofEnded(
  facts: MessageFacts,
  passed: 'done' | 'skipped' | undefined,
): Finding | undefined {
  const { place, cursor, delay, run, letter, erasedAtMs, withdrawnAtMs } = facts;
  // The key of an ended message can be scheduled again.
  if (!place && !run && isActive(delay)) return undefined;
  const isOver = !run || passed !== undefined || isGivenUp(run.record);
  // A replay may have rewound the stream since a retry handled the message.
  if (letter && closingOf(letter) === 'handled' && cursor && !passed) return undefined;
  if (letter && (isOver || awaitsCopy(letter, run))) return ofClosed(letter);
  if (!isOver) return undefined;
  if (delay?.isErased) return ended('erased', delay.writtenAtMs);
  if (!run && delay?.state === 'cancelled' && delay.target !== '')
    return ended('cancelled', delay.writtenAtMs);
  if (!run && withdrawnAtMs !== undefined)
    return { ...ended('cancelled', withdrawnAtMs), isIdReused: true };
  if (erasedAtMs === undefined) return undefined;
  return { ...ended('erased', erasedAtMs), isUncertain: !run && passed === 'done' };
}

/** Whether the key of a closed dead letter has been published again since. */
export const isPublishedAgain = ({ place, letter, delay, entry }: MessageFacts): boolean =>
  !place &&
  letter?.state === 'closed' &&
  ((delay ?? entry)?.writtenAtMs ?? 0) > (letter.writtenAtMs ?? Number.POSITIVE_INFINITY);

/** A redrive resets the attempts of its message, which has not run since. */
const awaitsCopy = (letter: LetterFacts, run: MessageFacts['run']): boolean =>
  closingOf(letter) === 'redriven' &&
  run?.record.state === 'failed' &&
  run.record.attempts === 0 &&
  run.writtenAtMs <= (letter.writtenAtMs ?? 0);

function ofClosed(letter: LetterFacts): Finding {
  const how = closingOf(letter);
  if (how === 'handled') return { cause: 'done', level: 'ok' };
  return { ...ended(how ?? 'discarded', letter.writtenAtMs), isUncertain: !how };
}
