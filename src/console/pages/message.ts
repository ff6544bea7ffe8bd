import type { HistoryEvent } from '../../operator/diagnosis/history.ts';
import type { MessageReport } from '../../operator/diagnosis/read-message.ts';
import type { MessageHistory } from '../../operator/diagnosis/read-message-history.ts';
import type { StreamReport } from '../../operator/diagnosis/read-stream.ts';
import { diagnosisOf, toneOf } from '../view/diagnosis.ts';
import { type Html, html, joined } from '../view/html.ts';
import {
  instant,
  keyLink,
  lengthOf,
  linkTo,
  lookButton,
  named,
  streamLink,
  topicName,
} from '../view/parts.ts';
import type { Page, Section, View } from '../view/view.ts';
import { errorButton, messageActions, messageLooks } from './message-actions.ts';
import { deadLetterLink, remedies } from './remedies.ts';
import { foundStream } from './stream-messages.ts';

/**
 * A page may make 300 database reads. This many are for the message and the list of registered
 * services. The rest is reserved for the counts in the menu and for diagnosing one stream.
 */
const pageReads = 240;
const streamReads = 70;

const page: Page = async (view, query) => {
  const [key, stream] = [query.get('key') ?? '', query.get('stream') ?? ''];
  const form = html`
<form class="line" role="search">
<label>Message key, delay id or stream <input type="search" name="key" value="${key}" required></label>
<label>Stream (optional) <input name="stream" value="${stream}"></label>
<button class="main">Find</button>
</form>`;
  if (key === '') return html`<h1>Message</h1>${form}`;
  const consumer = query.get('consumer') || undefined;
  const reads = pageReads - (await view.read('registered')).registry.reads;
  const answer = await view.read('message', key, stream || undefined, { consumer, reads });
  const { lives, nowMs } = answer;
  // The message may wait in several streams, but the page can afford the database reads for only
  // one. The other streams have their buttons on their own pages.
  const waiting =
    lives.filter(waitsInStream).find(({ diagnosis }) => diagnosis.level === 'problem') ??
    lives.find(waitsInStream);
  const fits = waiting && answer.reads + streamReads <= reads;
  const inStream = fits
    ? await view.read('stream', waiting.consumer ?? '', orderedStreamOf(waiting) ?? '')
    : undefined;
  // A name can be both a key and a stream. Within a stream it is a key.
  const left = reads - answer.reads - (inStream?.reads ?? 0);
  const asStream =
    stream === '' ? await view.read('streamHistory', key, { consumer, reads: left }) : undefined;
  const history = asStream?.found && foundStream(asStream.found, nowMs);
  const isOnlyStream = history && lives.length === 0;
  const panels = lives.map((life) =>
    panelOf(view, key, life, nowMs, life === waiting ? inStream : undefined),
  );
  return html`
<h1>${named(key)}</h1>
${consumer !== undefined && html`<p class="cut">Only consumer ${named(consumer)}. ${linkTo('message', { key, stream: stream || undefined }, 'Show all')}</p>`}
<div id="lives" data-live>${lives.length > 0 ? panels : !history && answer.unchecked.length === 0 && notFound}${!isOnlyStream && answer.paused.map(pausedNote)}${!isOnlyStream && answer.stopped.map(stoppedNote)}${notChecked(answer, stream || undefined)}${history}</div>
<details id="another"><summary>Find another message</summary>${form}</details>`;
};

function notChecked(
  { key, unchecked, hasMoreConsumers }: MessageReport,
  stream: string | undefined,
): Html {
  const links = unchecked.map((consumer) => linkTo('message', { key, stream, consumer }, consumer));
  return html`${links.length > 0 && html`<p class="cut">Not checked, because there are too many consumers for one page: ${joined(links)}.</p>`}${hasMoreConsumers && html`<p class="cut">Some consumers that are not registered may be missing. <code>pubsub-toolkit message</code> checks more.</p>`}`;
}

const pausedNote = (subscription: string): Html =>
  html`<p class="notice">Subscription ${named(subscription)} is ${linkTo('', {}, 'paused')}, so the message may be in its backlog.</p>`;

const stoppedNote = (subscription: string): Html =>
  html`<p class="notice">No worker pulls subscription ${named(subscription)} from the emulator. Start its service.</p>`;

const notFound = html`
<section class="why plain"><p>Nothing is stored under this key.</p>
<span class="hint">Check the spelling. A message that waits in Pub/Sub may have no record yet, a message that was published before its topic had a subscription is never delivered, one that was replaced under its delay id leaves no record outside a stream, and the record of a handled message expires after 8 days (DEDUP_TTL_SECONDS).</span></section>`;

const orderedStreamOf = ({ orderedAs, place }: MessageHistory) => orderedAs ?? place?.stream;

/**
 * Whether a message is the next in its stream, or is stored until the earlier messages are handled.
 */
const waitsInStream = ({ consumer, place, diagnosis }: MessageHistory): boolean =>
  consumer !== undefined &&
  place !== undefined &&
  (diagnosis.sequence !== undefined || diagnosis.behind !== undefined);

/** @param stream the stream in which the message waits, if that stream was read */
function panelOf(
  view: View,
  key: string,
  life: MessageHistory,
  nowMs: number,
  stream: StreamReport | undefined,
): Html {
  const { consumer, place, topic, messageId, delayId, diagnosis, steps, body, result } = life;
  const about = [
    [
      'Stream',
      place &&
        html`${streamLink(life.orderedAs ?? place.stream, consumer)}, sequence number ${place.sequence}`,
    ],
    ['Waits for', diagnosis.queuedBehind && keyLink(diagnosis.queuedBehind.key)],
    ['Topic', topic && topicName(topic)],
    ['Message id', messageId && named(messageId)],
  ] as const;
  const buttons = [
    remediesOf(view, key, life, stream),
    diagnosis.deadLetter && diagnosis.action !== 'retry' && deadLetterLink(diagnosis.deadLetter.id),
    diagnosis.delay && linkTo('delayed', { id: delayId }, 'Reschedule or cancel'),
    errorButton(view, diagnosis.failure, { consumer, key, stream: orderedStreamOf(life) }),
    lookButton(view, body),
    lookButton(view, result, 'Show result'),
  ];
  return html`
<section class="why ${toneOf(diagnosis)}">
${consumer !== undefined && html`<h2>${named(consumer)}</h2>`}
${diagnosisOf(diagnosis, nowMs, about)}
<ol class="steps">${steps.map(stepOf)}</ol>
<div class="buttons">${buttons}</div>
</section>`;
}

function remediesOf(
  view: View,
  key: string,
  life: MessageHistory,
  stream: StreamReport | undefined,
) {
  const { consumer, diagnosis } = life;
  if (!waitsInStream(life)) return remedies(view, diagnosis, { consumer, key });
  // The stream was read after the message and may have moved since. Show the stream's buttons only
  // if the stream still has the diagnosis that this panel shows.
  const shown = diagnosis.behind ?? diagnosis;
  const isSame =
    stream?.diagnosis.cause === shown.cause && stream.diagnosis.sequence === shown.sequence;
  return stream && isSame && !shown.delay
    ? remedies(view, stream.diagnosis, { stream })
    : html`${shown === diagnosis && shown.delay && remedies(view, shown, {})}${linkTo('stream', { stream: orderedStreamOf(life), consumer }, 'Open the stream')}`;
}

function stepOf({ what, atMs }: HistoryEvent, index: number, steps: readonly HistoryEvent[]): Html {
  const beforeMs = steps[index - 1]?.atMs;
  const since =
    atMs !== undefined &&
    beforeMs !== undefined &&
    atMs > beforeMs &&
    html` <small>+${lengthOf(atMs - beforeMs)}</small>`;
  return html`<li class="${what}"><b>${stepNames[what] ?? what}</b> ${atMs === undefined ? 'time not recorded' : instant(atMs)}${since}</li>`;
}

/** The steps that are not shown under their own names. */
const stepNames: Partial<Record<HistoryEvent['what'], string>> = {
  written: 'added to outbox',
  running: 'first run',
  failed: 'last failed',
  dead: 'dead letter',
};

export const message: Section = {
  path: 'message',
  title: 'Message',
  page,
  actions: messageActions,
  looks: messageLooks,
};
