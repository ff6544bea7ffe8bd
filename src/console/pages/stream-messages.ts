import type { StreamMessage } from '../../operator/diagnosis/decide-stream-messages.ts';
import type { StreamReport } from '../../operator/diagnosis/read-stream.ts';
import type { StreamHistory } from '../../operator/diagnosis/read-stream-history.ts';
import type { ListedStream } from '../../operator/diagnosis/read-stream-messages.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { diagnosisOf, toneOf } from '../view/diagnosis.ts';
import { type Html, html } from '../view/html.ts';
import { orderWarning } from '../view/order.ts';
import {
  count,
  distance,
  facts,
  keyLink,
  linkTo,
  named,
  streamLink,
  table,
  topicName,
} from '../view/parts.ts';
import { diagnosisBadge } from '../view/states.ts';
import { reasonBadge } from './letters-parts.ts';

/** The listed messages of a stream, the latest first. */
export function messageTable(messages: readonly StreamMessage[], nowMs: number): Html | false {
  const latestFirst = messages.toReversed();
  const rows = latestFirst.map((message) => {
    const { sequence, key, state, numberedAtMs, dueAtMs, delayId } = message;
    const due =
      state === 'delayed' && dueAtMs !== undefined && html`due ${distance(dueAtMs, nowMs)}`;
    return [
      sequence,
      keyLink(key),
      html`${diagnosisBadge(message)} ${due && delayId ? linkTo('delayed', { id: delayId }, due) : due}`,
      numberedAtMs !== undefined && distance(numberedAtMs, nowMs),
    ];
  });
  const spanned = (latestFirst[0]?.sequence ?? 0) - (messages[0]?.sequence ?? 1) + 1;
  return (
    rows.length > 0 &&
    html`${table(['Sequence', 'Key', 'State', 'Numbered'], rows)}${spanned > rows.length && html`<p class="cut">Some messages between these are not listed. <code>pubsub-toolkit delay list --stream</code> lists all that are delayed.</p>`}`
  );
}

export function streamLetters({ stream, diagnosis }: StreamReport): Html | undefined {
  if (!diagnosis.deadLetters) return undefined;
  const { rows, isMore, outOfOrder } = diagnosis.deadLetters;
  const shown = rows.map(({ id, key, sequence, reason, isRetrying }) => ({
    id: `letter-${id}`,
    cells: [
      sequence,
      linkTo('dead-letters', { id }, named(key)),
      html`${reasonBadge(reason)}${isRetrying && ' being retried'}`,
    ],
  }));
  const all = linkTo('dead-letters', { stream: publishedNameOf(stream) }, 'List all');
  return html`
<h2>Dead letters</h2>
${table(['Sequence', 'Key', 'Reason'], shown)}${isMore && html`<p class="cut">There are more. ${all}</p>`}${orderWarning(outOfOrder)}`;
}

/** A stream that the search has found, for all its consumers. */
export function foundStream(history: StreamHistory, nowMs: number): Html {
  const { stream, numbering, otherNames, consumers, unconsumed, unchecked } = history;
  const others = unchecked.map(({ consumer, last }) => [
    linkTo('stream', { stream, consumer }, consumer),
    last ?? 'none',
  ]);
  return html`
<h2>Stream ${named(stream)}</h2>
${
  numbering
    ? facts([
        ['Topic', numbering.topic && topicName(numbering.topic)],
        ['Assigned up to', numbering.next - 1],
        [
          'On further topics',
          otherNames.length > 0 ? otherNames.map((name) => html`${keyLink(name)} `) : undefined,
        ],
      ])
    : html`<p class="hint">Another database numbers this stream, so only its parked and dead messages are listed.</p>`
}
${consumers.map((listed) => consumerPanel(listed, stream))}
${consumers.length + unchecked.length === 0 && html`<p class="hint">No consumer has seen this stream.</p>${messageTable(unconsumed, nowMs)}`}
${others.length > 0 && html`<h2>Other consumers</h2>${table(['Consumer', 'Passed up to'], others)}`}
${history.hasMoreConsumers && html`<p class="cut">Some consumers may be missing. <code>pubsub-toolkit message</code> checks more.</p>`}`;
}

function consumerPanel(listed: ListedStream, name: string): Html {
  const { consumer, stream, position, parked, diagnosis, messages, nowMs } = listed;
  const about = [
    ['Origin', stream === name ? undefined : streamLink(stream, consumer)],
    ['Passed up to', position?.last],
    ['Parked', parked.count > 0 ? count(parked) : undefined],
  ] as const;
  return html`
<section class="why ${toneOf(diagnosis)}">
<h2>${named(consumer)}</h2>
${diagnosisOf(diagnosis, nowMs, about)}
<div class="buttons">${linkTo('stream', { stream, consumer }, 'Open the stream')}</div>
</section>
${messageTable(messages, nowMs)}${streamLetters(listed)}`;
}
