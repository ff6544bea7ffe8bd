import type { SequenceState, StreamReport } from '../../operator/diagnosis/read-stream.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { shortName } from '../../shared/core/names.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import { diagnosisOf, toneOf } from '../view/diagnosis.ts';
import { type Html, html, link } from '../view/html.ts';
import { orderWarning } from '../view/order.ts';
import {
  askedButton,
  count,
  cutNote,
  distance,
  empty,
  facts,
  keyLink,
  linkTo,
  lookButton,
  named,
  plural,
  streamLink,
  table,
  tabs,
  topicName,
} from '../view/parts.ts';
import { meanings, type ShownState } from '../view/states.ts';
import type { Page, Section, View } from '../view/view.ts';
import { reasonBadge } from './letters-parts.ts';
import { errorButton } from './message-actions.ts';
import { relayActions } from './relay-action.ts';
import { remedies, shownFields } from './remedies.ts';
import { streamActions } from './stream-actions.ts';
import { parkReasons } from './streams.ts';

const page: Page = async (view, query) => {
  const stream = query.get('stream') ?? '';
  const { consumers } = await view.read('consumers');
  const asked = query.get('consumer') ?? consumers[0] ?? '';
  if (stream === '' || asked === '')
    return html`<h1>Stream</h1>${empty(html`${stream !== '' && 'No subscription is known yet. '}Choose a ${linkTo('streams', {}, 'stream')}.`)}`;
  const [first, { registry }] = await Promise.all([
    view.read('stream', asked, stream),
    view.read('registered'),
  ]);
  const candidates = consumers.filter((name) => mayReceive(registry, name, first.numbering?.topic));
  const consumer =
    query.has('consumer') || first.diagnosis.cause !== 'unknown' ? asked : (candidates[0] ?? asked);
  const answer = consumer === asked ? first : await view.read('stream', consumer, stream);
  const { diagnosis, key, nowMs } = answer;
  const tabOf = (name: string) => ({
    label: name,
    href: link('stream', { stream, consumer: name }),
    isCurrent: name === consumer,
  });
  return html`
<h1>${named(stream)}</h1>
${tabs('Consumers', [...new Set([consumer, ...candidates])].sort().map(tabOf))}
<div id="stream" data-live>
<section class="why ${toneOf(diagnosis)}">
${diagnosisOf(diagnosis, nowMs, [['Message', key && keyLink(key)]])}
<div class="buttons">${remedies(view, diagnosis, { stream: answer })}${errorButton(view, diagnosis.failure, { consumer, stream })}</div>
</section>
${deadLetters(answer)}${sequence(view, answer)}
${position(answer)}
</div>
${replay(view, answer)}`;
};

/**
 * Whether a consumer may receive a topic's messages. False only if the consumer has registered only
 * other topics and another consumer has registered this topic. A topic that nobody has registered
 * rules out no consumer, because a delay function republishes to another topic.
 */
function mayReceive({ subscriptions }: Registry, consumer: string, topic = ''): boolean {
  const ofTopic = subscriptions.filter(
    (one) => one.topic !== '' && shortName(one.topic) === shortName(topic),
  );
  const own = subscriptions.filter((one) => one.consumer === consumer);
  return (
    ofTopic.length === 0 ||
    own.length === 0 ||
    own.some((one) => one.topic === '' || ofTopic.includes(one))
  );
}

function deadLetters({ stream, diagnosis }: StreamReport): Html | undefined {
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

function sequence(
  view: View,
  { squares, parked, nowMs, diagnosis }: StreamReport,
): Html | undefined {
  if (squares.length === 0) return undefined;
  const rows = squares
    .filter((square) => square.state === 'parked')
    .map(({ seq, key, reason, parkedAtMs, body }) => ({
      id: `parked ${seq}`,
      cells: [
        seq,
        key && keyLink(key),
        parkReasons[reason] ?? reason,
        distance(parkedAtMs, nowMs),
        html`<div class="buttons">${lookButton(view, body)}</div>`,
      ],
    }));
  const states = [...new Set(squares.map((square) => stateOf(square, diagnosis)))];
  const list = html`${table(['Sequence', 'Key', 'Reason', 'Parked', ''], rows)}${cutNote({ rows, isMore: parked.count > rows.length })}`;
  return html`
<h2>Sequence numbers</h2>
<ol class="squares" aria-label="Sequence numbers">${squares.map((square) => squareOf(square, diagnosis))}</ol>
<p class="legend">${states.map((state) => html`<span><i class="square ${state}"></i> <b>${state}</b>: ${meanings[state]}</span>`)}</p>
${rows.length > 0 && html`<details id="parked"><summary>${count(parked)} parked</summary>${list}</details>`}`;
}

/**
 * The state to show for a sequence number. For the message that the stream is waiting for, this is
 * usually the state in the stream's diagnosis. Other messages keep their own state, which may only
 * say that they have not arrived.
 */
function stateOf(
  { seq, state }: SequenceState,
  { sequence: next, state: ofNext, cause }: Diagnosis,
): ShownState {
  if (
    seq !== next ||
    cause === 'diverted' ||
    cause === 'new-epoch' ||
    cause === 'epoch-ending' ||
    cause === 'parked'
  )
    return state;
  if (cause === 'process-died') return 'retrying';
  return ofNext === 'done' || ofNext === 'unknown' ? state : ofNext;
}

function squareOf(square: SequenceState, diagnosis: Diagnosis): Html {
  const state = stateOf(square, diagnosis);
  return html`<li class="${state}" title="${state}"${square.seq === diagnosis.sequence && html` aria-current="true"`}>${square.seq}<span> ${state}</span></li>`;
}

function position({ consumer, position: at, numbering, diagnosis }: StreamReport): Html {
  const origins = diagnosis.furtherOrigins?.map(
    (name, index) => html`${index > 0 && ', '}${streamLink(name, consumer)}`,
  );
  return facts([
    [diagnosis.deadLetters ? 'Passed up to' : 'Done up to', at?.last],
    ['Assigned up to', numbering && numbering.next - 1],
    ['Topic', numbering?.topic && topicName(numbering.topic)],
    ['Further origins', origins],
    ['Started at', at && at.start > 1 ? at.start : undefined],
    ['Replayed', at?.round ? plural(at.round, 'time') : undefined],
    ['Previous counter', at?.prevEpoch ? `done up to ${at.prevLast}` : undefined],
  ]);
}

function replay(view: View, answer: StreamReport): Html | undefined {
  const { position: at } = answer;
  if (!at || at.last < at.start) return undefined;
  const deed = { action: 'fifo.replay', label: 'Replay', fields: shownFields(answer) };
  const before = `The stream has passed the messages up to sequence number ${at.last}, so they are acked without running if they are redelivered.`;
  const after =
    'From the sequence number below on, they run again despite deduplication. Then seek the subscription to a time before them.';
  const input = html`<label>From <input type="number" name="number" value="${view.typed(deed.action)?.number ?? at.last}" min="${at.start}" max="${at.last}" required></label> `;
  return askedButton(view, { ...deed, id: 'replay', before, after, input }, 'quiet');
}

export const stream: Section = {
  path: 'stream',
  title: 'Stream',
  page,
  actions: { ...streamActions, ...relayActions },
  under: 'streams',
};
