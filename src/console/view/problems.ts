import { lacksTextIn } from '../../operator/diagnosis/hidden-text.ts';
import type { Problem } from '../../shared/core/diagnosis.ts';
import { shortName } from '../../shared/core/names.ts';
import { failureLine, hiddenTextHint } from './failure.ts';
import { type Html, html } from './html.ts';
import {
  distance,
  keyLink,
  linkTo,
  named,
  prose,
  type Row,
  streamLink,
  table,
  topicName,
} from './parts.ts';
import { diagnosisBadge } from './states.ts';

/**
 * A table of streams, messages or queues with their diagnoses. Each row links to the page with the
 * buttons for its subject.
 */
export function problemTable(problems: readonly Problem[], nowMs: number): Html {
  const where = problems.some(({ consumer }) => consumer !== undefined)
    ? 'Consumer'
    : problems[0]?.topic === undefined
      ? ''
      : 'Topic';
  const kinds = [
    ...new Set(
      problems.map(({ stream, key }) =>
        stream !== undefined ? 'stream' : key !== undefined ? 'message' : 'queue',
      ),
    ),
  ];
  const subject =
    kinds.length > 1
      ? 'Stream or message'
      : (kinds[0] ?? '').replace(/^./, (first) => first.toUpperCase());
  const rows = problems.map((problem) => rowOf(problem, nowMs));
  const isTextMissing = problems.some(({ diagnosis }) => lacksTextIn(diagnosis));
  return html`${table(['State', subject, where, 'Diagnosis', 'Since'], rows, 'problems')}${isTextMissing && hiddenTextHint}`;
}

function rowOf({ consumer, stream, key, topic, queue, diagnosis }: Problem, nowMs: number): Row {
  const { summary, failure, sinceMs } = diagnosis;
  const cells = [
    diagnosisBadge(diagnosis),
    stream !== undefined
      ? streamLink(stream, consumer)
      : key !== undefined
        ? keyLink(key)
        : linkTo('delayed', {}, shortName(queue ?? '')),
    consumer !== undefined ? named(consumer) : topic !== undefined && topicName(topic),
    html`${prose(summary)}${failure && html`<br>${failureLine(failure)}`}`,
    sinceMs !== undefined && distance(sinceMs, nowMs),
  ];
  return { id: JSON.stringify([consumer, stream, key, queue, diagnosis.delay?.id]), cells };
}
