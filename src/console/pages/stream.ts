import type { Remedy } from '../reads/decide.ts';
import { readStream, type Square, type StreamAnswer } from '../reads/stream.ts';
import { readConsumers } from '../reads/streams.ts';
import { type Html, html } from '../view/html.ts';
import {
  askedButton,
  button,
  count,
  type Deed,
  distance,
  facts,
  linkTo,
  lookButton,
  named,
  plural,
  table,
  topicName,
} from '../view/parts.ts';
import type { Page, Section, View } from '../view/view.ts';
import { relayActions } from './relay-action.ts';
import { told } from './standstill.ts';
import { streamActions } from './stream-actions.ts';

const page: Page = async (view, query) => {
  const stream = query.get('stream') ?? '';
  const { consumers } = await view.read(readConsumers);
  const consumer = query.get('consumer') ?? consumers[0] ?? '';
  if (stream === '' || consumer === '')
    return html`<h1>Stream</h1><p class="hint">${stream === '' ? 'Choose' : 'No consumer is known yet. Choose'} one of the ${linkTo('streams', {}, 'streams')}.</p>`;
  const answer = await view.read(readStream, consumer, stream);
  const tabs = [...new Set([consumer, ...consumers])].sort().map((name) => {
    const current = name === consumer && html` aria-current="true"`;
    return html`<a href="?${new URLSearchParams({ stream, consumer: name }).toString()}"${current}>${name}</a>`;
  });
  return html`
<h1>${named(stream)}</h1>
<nav class="tabs" aria-label="Consumers">${tabs}</nav>
<div id="stream" data-live>
${why(view, answer)}
${numbers(view, answer)}
${position(answer)}
</div>
${replay(view, answer)}`;
};

function why(view: View, answer: StreamAnswer): Html {
  const { tone, sentence, next } = told(answer.standstill, answer.consumer, answer.nowMs);
  const isTakable = answer.standstill.kind === 'running' && view.may('fifo.takeOver');
  return html`
<section class="why ${tone}">
<p>${sentence}</p>
${next && html`<span class="hint">${next}</span>`}
<div class="buttons">${remediesFor(view, answer)}${isTakable && linkTo('take-over', { stream: answer.stream, consumer: answer.consumer }, 'It does not end …')}</div>
</section>`;
}

/** What mends a stream that stands still; also for the page of a message that waits in it. */
export const remediesFor = (view: View, answer: StreamAnswer): readonly (Html | undefined)[] => {
  const { main, beside } = answer.remedies;
  return [main && remedy(view, answer, main, 'main'), ...beside.map((other) => remedy(view, answer, other, 'beside'))];
};

/** The button of a remedy, which says what is on the page that it stands on. */
function remedy(view: View, answer: StreamAnswer, name: Remedy, kind: string): Html | undefined {
  const { standstill: it, position: at } = answer;
  if (!('seq' in it)) return undefined;
  const deed = (action: string, label: string): Deed => ({ action, label, fields: shownFields(answer, it.seq) });
  switch (name) {
    case 'resume': {
      const label = it.kind === 'parked' ? 'Look now' : it.kind === 'diverted' ? 'Go on here' : `Try ${it.seq} again`;
      return button(view, deed('fifo.resume', label), kind);
    }
    case 'skip': {
      const before = `The stream waits for number ${it.seq}, and behind it ${plural(answer.parked.count, 'message waits', 'messages wait')}.`;
      const after = `Number ${it.seq} is never handled here: if its message is parked, or comes later, it becomes a dead letter. Number ${it.seq + 1} is next.`;
      return askedButton(view, { ...deed('fifo.skip', `Skip ${it.seq}`), id: `skip-${it.seq}`, before, after }, kind);
    }
    case 'reset': {
      const before = `Number ${at?.last ?? 0} of the old counter was the last one that was done.`;
      const after = 'The numbers of the new counter run, from 1 on. What is parked of the old ones becomes a dead letter.';
      return askedButton(view, { ...deed('fifo.reset', 'Go on with the new counter'), id: `reset-${at?.epoch}`, before, after }, kind);
    }
    case 'relay':
      return button(view, { action: 'relay.once', label: 'Publish now', fields: {} }, kind);
    case 'reschedule':
      return 'delayId' in it && it.delayId !== undefined
        ? button(view, { action: 'delay.reschedule', label: 'Due now', fields: { id: it.delayId, at: 'now' } }, kind)
        : undefined;
  }
}

/** What `stream-actions.ts` compares with what is there when a button is pressed. */
export const shownFields = ({ consumer, stream, position }: StreamAnswer, number?: number): Deed['fields'] => ({
  consumer,
  stream,
  number,
  epoch: position?.epoch,
  round: position?.round,
  version: position?.version,
});

function numbers(view: View, { squares, parked, nowMs, standstill }: StreamAnswer): Html | undefined {
  if (squares.length === 0) return undefined;
  const rows = squares.flatMap((square) =>
    square.state === 'parked' ? [[square.seq, square.reason, distance(square.parkedAtMs, nowMs), lookButton(view, square.body)]] : [],
  );
  return html`
<ol class="squares" aria-label="Numbers">${squares.map((square) => squareOf(square, 'seq' in standstill && standstill.seq === square.seq))}</ol>
${rows.length > 0 && html`<details id="parked"><summary>${count(parked)} parked</summary>${table(['Number', 'Why', 'Since', ''], rows)}</details>`}`;
}

function squareOf(square: Square, isNext: boolean): Html {
  const title = square.state === 'parked' ? `parked: ${square.reason}` : square.state;
  return html`<li class="${square.state}" title="${title}"${isNext && html` aria-current="true"`}>${square.seq}<span> ${title}</span></li>`;
}

function position({ position: at, numbering }: StreamAnswer): Html {
  return facts([
    ['Last number done', at?.last],
    ['Next number given', numbering?.next],
    ['Topic', numbering?.topic && topicName(numbering.topic)],
    ['Attempts of the next one', at?.attempts || undefined],
    ['Begins with', at && at.start > 1 ? at.start : undefined],
    ['Handled again', at?.round ? `${plural(at.round, 'time')}, by a replay` : undefined],
    ['Counter before this one', at?.prevEpoch ? `done up to ${at.prevLast}` : undefined],
  ]);
}

/** Of the one action that needs a number from the reader. */
function replay(view: View, answer: StreamAnswer): Html | undefined {
  const { position: at } = answer;
  if (!at || at.last < at.start) return undefined;
  const deed = { action: 'fifo.replay', label: 'Handle numbers again', fields: shownFields(answer) };
  const before = `Numbers up to ${at.last} are done, and their messages are acked when they come again.`;
  const after =
    'From the number below on they are handled again, though dedup knows their keys. Then seek the subscription to a time before them.';
  const input = html`<label>From number <input type="number" name="number" value="${at.last}" min="${at.start}" max="${at.last}" required></label> `;
  return askedButton(view, { ...deed, id: 'replay', before, after, input }, 'quiet');
}

export const stream: Section = { path: 'stream', title: 'Stream', page, actions: { ...streamActions, ...relayActions }, under: 'streams' };
