import type { StreamMessage } from '../../operator/diagnosis/decide-stream-messages.ts';
import type { SequenceState, StreamReport } from '../../operator/diagnosis/read-stream.ts';
import type { ListedStream } from '../../operator/diagnosis/read-stream-messages.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import { diagnosisOf, toneOf } from '../view/diagnosis.ts';
import { type Html, html, joined, link } from '../view/html.ts';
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
import { isEnd, meanings, type ShownState } from '../view/states.ts';
import type { Page, Section, View } from '../view/view.ts';
import { errorButton } from './message-actions.ts';
import { relayActions } from './relay-action.ts';
import { remedies, shownFields } from './remedies.ts';
import { streamActions } from './stream-actions.ts';
import { messageTable, streamLetters } from './stream-messages.ts';
import { parkReasons } from './streams.ts';

/** The state of each passed square comes from its message. */
const passedSquares = 21;

const page: Page = async (view, query) => {
  const stream = query.get('stream') ?? '';
  const { consumers } = await view.read('consumers');
  const asked = query.get('consumer') ?? consumers[0] ?? '';
  if (stream === '' || asked === '')
    return html`<h1>Stream</h1>${empty(html`${stream !== '' && 'No subscription is known yet. '}Choose a ${linkTo('streams', {}, 'stream')}.`)}`;
  const [first, { registry }] = await Promise.all([
    view.read('listedStream', asked, stream, passedSquares),
    view.read('registered'),
  ]);
  const candidates = consumers.filter((name) => mayReceive(registry, name, first.numbering?.topic));
  const consumer =
    query.has('consumer') || first.diagnosis.cause !== 'unknown' ? asked : (candidates[0] ?? asked);
  const answer =
    consumer === asked ? first : await view.read('listedStream', consumer, stream, passedSquares);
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
${streamLetters(answer)}${sequence(view, answer)}
${position(answer)}
${answer.messages.length > 0 && html`<h2>Messages</h2>${messageTable(answer.messages, nowMs)}`}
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

function sequence(
  view: View,
  { squares, messages, parked, nowMs, diagnosis, numbering, position: at }: ListedStream,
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
  // A newer counter numbers other messages than those of the squares.
  const listed = at && numbering && at.epoch !== numbering.epoch ? [] : messages;
  const shown = squares.map((square) => {
    const message = listed.find(({ sequence }) => sequence === square.seq);
    const isAssumed = square.state === 'done' && !message;
    return { seq: square.seq, state: stateOf(square, diagnosis, message), isAssumed };
  });
  const states = [...new Set(shown.map(({ state }) => state))];
  // Only the publisher's records show a cancellation.
  const meaningOf = (state: ShownState) =>
    state === 'done' && shown.some(({ isAssumed }) => isAssumed)
      ? 'handled, unless its publisher has cancelled it'
      : meanings[state];
  const list = html`${table(['Sequence', 'Key', 'Reason', 'Parked', ''], rows)}${cutNote({ rows, isMore: parked.count > rows.length })}`;
  return html`
<h2>Sequence numbers</h2>
<ol class="squares" aria-label="Sequence numbers">${shown.map((square) => squareOf(square, diagnosis))}</ol>
<p class="legend">${states.map((state) => html`<span><i class="square ${state}"></i> <b>${state}</b>: ${meaningOf(state)}</span>`)}</p>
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
  message: StreamMessage | undefined,
): ShownState {
  if (message && isEnd(message.cause)) return message.cause;
  if (message && state === 'done' && message.level === 'problem') return 'dead';
  if (message?.state === 'delayed' && state === 'missing') return 'delayed';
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

function squareOf(
  { seq, state }: { readonly seq: number; readonly state: ShownState },
  diagnosis: Diagnosis,
): Html {
  return html`<li class="${state}" title="${state}"${seq === diagnosis.sequence && html` aria-current="true"`}>${seq}<span> ${state}</span></li>`;
}

function position({ consumer, position: at, numbering, diagnosis, messages }: ListedStream): Html {
  const hasUnhandled = diagnosis.deadLetters || messages.some(({ cause }) => isEnd(cause));
  const origins = diagnosis.furtherOrigins?.map((name) => streamLink(name, consumer));
  return facts([
    [hasUnhandled ? 'Passed up to' : 'Done up to', at?.last],
    ['Assigned up to', numbering && numbering.next - 1],
    ['Topic', numbering?.topic && topicName(numbering.topic)],
    ['Further origins', origins && joined(origins)],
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
