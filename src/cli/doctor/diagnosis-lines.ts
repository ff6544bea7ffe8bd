import { hiddenTextAdvice, lacksText, lacksTextIn } from '../../operator/diagnosis/hidden-text.ts';
import {
  formatInstant,
  type Problem,
  type Subject,
  withoutText,
} from '../../shared/core/diagnosis.ts';
import { type Failure, failureLine } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { quoted } from '../../shared/core/quoted.ts';

/**
 * The label that starts a diagnosis line. Usually the state, but more precise for two states:
 * `hung` may mean that the handler's process died, and `done` that a message was never handled.
 */
export function stateText({
  state,
  cause,
  deadLetters,
}: Pick<Problem['diagnosis'], 'state' | 'cause' | 'deadLetters'>): string {
  if (state === 'done') return deadLetters ? 'has dead letters' : cause;
  return cause === 'process-died' ? 'process died' : state;
}

export function subjectText({ stream, key, queue }: Subject): string {
  if (stream) return `stream ${quoted(stream)}`;
  return key === undefined ? `queue ${queue}` : `message ${quoted(key)}`;
}

/**
 * Removes an error's message and stack. They may hold user data, and the output of a scheduled
 * command goes to a log.
 */
export const withoutErrorDetails = <T extends { readonly failure?: Failure | undefined }>(
  holder: T,
): T => (holder.failure ? { ...holder, failure: withoutText(holder.failure) } : holder);

export const lastErrorLine = (failure: Failure, isTextMissing = lacksText(failure)): string =>
  `Last error: ${failureLine(failure)}${isTextMissing ? `. ${hiddenTextAdvice}` : ''}`;

/**
 * The lines below a diagnosis's summary: what was not checked, the consumer and times, the last
 * error, and the advice.
 */
export function detailsOf({ consumer, topic, diagnosis }: Problem): string[] {
  const { state, sinceMs, dueAtMs, failure, advice, notChecked = [], furtherOrigins } = diagnosis;
  const gaps = notChecked.map(({ what, why }) => `Not checked: ${what}: ${why}`);
  const facts = [
    consumer && `consumer ${quoted(consumer)}`,
    topic && `topic ${shortName(topic)}`,
    sinceMs !== undefined && `since ${formatInstant(sinceMs)}`,
    dueAtMs !== undefined &&
      `${state === 'retrying' ? 'next attempt' : 'due'} ${formatInstant(dueAtMs)}`,
    diagnosis.key !== undefined && `key ${quoted(diagnosis.key)}`,
  ];
  return [
    ...gaps,
    facts.filter(Boolean).join(', '),
    failure ? lastErrorLine(failure, lacksTextIn(diagnosis)) : '',
    advice,
    furtherOrigins
      ? `Further origins, each ordered separately: ${furtherOrigins.map(quoted).join(', ')}`
      : '',
  ].filter(Boolean);
}
