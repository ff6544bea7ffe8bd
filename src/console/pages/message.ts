import type { Step, Whereabouts } from '../reads/life.ts';
import { type Life, readMessage } from '../reads/message.ts';
import { readStream, type StreamAnswer } from '../reads/stream.ts';
import { type Html, html } from '../view/html.ts';
import {
  button,
  distance,
  failureText,
  instant,
  lengthOf,
  linkTo,
  lookButton,
  named,
  plural,
  streamLink,
  topicName,
} from '../view/parts.ts';
import type { Action, Page, Section, View } from '../view/view.ts';
import { told } from './standstill.ts';
import { remediesFor } from './stream.ts';

const page: Page = async (view, query) => {
  const [key, stream] = [query.get('key') ?? '', query.get('stream') ?? ''];
  const form = html`
<form class="line" role="search">
<label>Key, or id of a delayed message <input type="search" name="key" value="${key}" required></label>
<label>Stream, if it has one <input name="stream" value="${stream}"></label>
<button class="main">Find</button>
</form>`;
  if (key === '') return html`<h1>Message</h1>${form}`;
  const { lives, nowMs } = await view.read(readMessage, key, stream || undefined);
  const waiting = lives.find(({ consumer, place, now }) => consumer !== undefined && place !== undefined && waitsInStream(now));
  const inStream =
    waiting?.consumer !== undefined && waiting.place ? await view.read(readStream, waiting.consumer, waiting.place.stream) : undefined;
  const nothing = html`
<section class="why plain"><p>Nothing is stored under this key.</p>
<span class="hint">It may be spelled otherwise, or never have been published. What is done is forgotten after ${forgottenAfter}.</span></section>`;
  return html`
<h1>${named(key)}</h1>
<div id="lives" data-live>${lives.length > 0 ? lives.map((life) => lifeOf(view, life, nowMs, life === waiting ? inStream : undefined)) : nothing}</div>
<details id="another"><summary>Another message</summary>${form}</details>`;
};

const forgottenAfter = '8 days, or the time that DEDUP_TTL_SECONDS says';

/** Not the message itself is in the way, but where its stream stands. */
const waitsInStream = (now: Whereabouts): boolean => now.kind === 'parked' || now.kind === 'published' || isStopped(now);
const isStopped = (now: Whereabouts): boolean => now.kind === 'failed' && now.isStopped;

/** @param stream where the message waits in it */
function lifeOf(view: View, life: Life, nowMs: number, stream: StreamAnswer | undefined): Html {
  const { consumer, place, topic, steps, body, result } = life;
  const { tone, sentence } = whereabouts(life.now, nowMs);
  const standing = stream && !isStopped(life.now) ? told(stream.standstill, stream.consumer, nowMs) : undefined;
  const inStream = place && html`Number ${place.sequence} of stream ${streamLink(place.stream, consumer)}. `;
  return html`
<section class="why ${standing?.tone ?? tone}">
${consumer !== undefined && html`<h2>${named(consumer)}</h2>`}
<p>${sentence}</p>
${standing && html`<p>${standing.sentence}</p>`}
<span class="hint">${inStream}${topic !== undefined && html`Topic ${topicName(topic)}. `}${life.messageId !== undefined && html`Message id ${named(life.messageId)}.`}</span>
<ol class="steps">${steps.map(stepOf)}</ol>
<div class="buttons">${stream && remediesFor(view, stream)}${remedyOf(view, life, nowMs)}${lookButton(view, body)}${lookButton(view, result, 'Show result')}</div>
</section>`;
}

/** What brings a message that is still with its publisher. */
function remedyOf(view: View, { now, delayId: id }: Life, nowMs: number): Html | undefined {
  if (now.kind === 'unpublished' && now.dueAtMs <= nowMs) return button(view, { action: 'relay.once', label: 'Publish now', fields: {} });
  if (now.kind !== 'delayed' || id === undefined) return undefined;
  const dueNow = { action: 'delay.reschedule', label: 'Due now', fields: { form: view.system.randomId(), id, at: 'now' } };
  return html`${button(view, dueNow)}${linkTo('delayed', { id }, 'Another time, or never …')}`;
}

function stepOf({ what, atMs }: Step, index: number, steps: readonly Step[]): Html {
  const beforeMs = steps[index - 1]?.atMs;
  const since = atMs !== undefined && beforeMs !== undefined && atMs > beforeMs && html` <small>${lengthOf(atMs - beforeMs)} later</small>`;
  return html`<li class="${what}"><b>${stepNames[what]}</b> ${atMs === undefined ? 'nobody wrote down when' : instant(atMs)}${since}</li>`;
}

const stepNames: Readonly<Record<Step['what'], string>> = {
  written: 'written down',
  numbered: 'numbered',
  published: 'published',
  refused: 'refused',
  delayed: 'delayed',
  cancelled: 'cancelled',
  released: 'released',
  parked: 'parked',
  running: 'first run',
  failed: 'failed',
  done: 'done',
};

const parkedWhy: Readonly<Record<string, string>> = {
  early: 'early: it came before its turn',
  busy: 'busy: another one ran when it came',
  blocked: 'blocked: its stream stands still',
  epoch: 'epoch: its number is of a newer counter',
  start: 'start: its consumer looks where the stream begins',
};

type Told = { readonly tone: 'good' | 'wait' | 'bad' | 'plain'; readonly sentence: Html };

function whereabouts(now: Whereabouts, nowMs: number): Told {
  switch (now.kind) {
    case 'unpublished':
      return {
        tone: now.dueAtMs > nowMs ? 'wait' : 'bad',
        sentence: html`Written down, and not published yet. A relay ${now.dueAtMs > nowMs ? 'does it' : 'should have done it'} ${distance(now.dueAtMs, nowMs)}${now.attempts > 0 && `, after ${plural(now.attempts, 'try', 'tries')}`}.`,
      };
    case 'refused':
      return { tone: 'bad', sentence: html`Its topic refused it for good.` };
    case 'delayed':
      return { tone: 'wait', sentence: html`Delayed. It is due ${distance(now.dueAtMs, nowMs)}.` };
    case 'cancelled':
      return { tone: 'plain', sentence: html`Cancelled while it was delayed: it never comes.` };
    case 'published':
      return { tone: 'wait', sentence: html`Published, and not here yet.` };
    case 'parked': {
      const next = now.next !== undefined && ` It waits for number ${now.next}.`;
      return { tone: 'wait', sentence: html`Parked, ${parkedWhy[now.reason] ?? now.reason}.${next}` };
    }
    case 'running':
      if (now.leaseEndsAtMs <= nowMs)
        return {
          tone: 'wait',
          sentence: html`Its process died ${distance(now.leaseEndsAtMs, nowMs)} or before, in attempt ${now.attempt}. It runs again when its message comes again.`,
        };
      return { tone: 'plain', sentence: html`Running, attempt ${now.attempt}. Its lease lasts until ${instant(now.leaseEndsAtMs)}.` };
    case 'failed': {
      const why = now.failure && html`, last with <b>${failureText(now.failure)}</b>`;
      const next = now.isStopped ? 'Its stream stands still there.' : 'Its message comes again.';
      return { tone: 'bad', sentence: html`Failed ${plural(now.attempts, 'time')}${why}. ${next}` };
    }
    case 'givenUp': {
      const why = now.failure && html`, last with <b>${failureText(now.failure)}</b>`;
      return { tone: 'bad', sentence: html`Given up after ${plural(now.attempts, 'attempt')}${why}. It is a dead letter.` };
    }
    case 'done':
      return { tone: 'good', sentence: html`Done.` };
    case 'skipped':
      return { tone: 'plain', sentence: html`Skipped: an operator or a sweep passed over its number.` };
  }
}

type RawJson = { rawJSON(source: string): unknown };

/** An account number may have more digits than a number of JavaScript. */
const asWritten = (_: string, value: unknown, { source = '' }: { readonly source?: string } = {}): unknown =>
  typeof value === 'number' ? (JSON as unknown as RawJson).rawJSON(source) : value;

/** Bytes as what they are: JSON with its lines, other text, else hexadecimal. */
export function readable(data: Uint8Array): string {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(data);
    try {
      return JSON.stringify(JSON.parse(text, asWritten), null, 2);
    } catch {
      return text;
    }
  } catch {
    return Buffer.from(data)
      .toString('hex')
      .replace(/(.{2})/g, '$1 ')
      .trimEnd();
  }
}

const showBody: Action = async (view, form) => {
  const name = form.get('body') ?? '';
  const body = await view.readBody(name);
  const about = { body: name };
  if (!body) {
    const text = name.startsWith('ptk-dedup/') ? 'No result of it is kept: the option replay keeps them.' : 'It is not stored any more.';
    return { kind: 'nothing', text, about };
  }
  if (body.kind === 'result') return { kind: 'done', text: html`<b>Result</b><pre>${JSON.stringify(body.value, null, 2)}</pre>`, about };
  const attributes = Object.entries(body.attributes ?? {});
  return {
    kind: 'done',
    text: html`<b>Body</b><pre>${readable(body.data)}</pre>${attributes.length > 0 && html`<b>Attributes</b><pre>${attributes.map(([key, value]) => `${key}: ${value}\n`)}</pre>`}`,
    about,
  };
};

export const message: Section = { path: 'message', title: 'Message', page, looks: { 'message.body': showBody } };
