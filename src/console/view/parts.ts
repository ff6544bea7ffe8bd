import type { Failure } from '../../shared/core/errors.ts';
import { type Html, html, link, type Shown } from './html.ts';
import type { View } from './view.ts';

/** Pieces that several pages are made of. */

/** An instant. Without the script it is in UTC; with it in the reader's zone, or as the reader has chosen. */
export function instant(atMs: number): Html {
  const iso = new Date(atMs).toISOString();
  const text = `${iso.slice(0, 19).replace('T', ' ')} UTC`;
  return html`<time datetime="${iso}" title="${text}">${text}</time>`;
}

/** In order of size. */
const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
  ['ms', 1],
] as const;

/** A length of time by its greatest unit, as `7 min`. */
export function lengthOf(ms: number): string {
  const exact = Math.abs(ms);
  // An hour from now is still one when the page has been made.
  const whole = exact < 1_000 ? exact : Math.round(exact / 1_000) * 1_000;
  const [unit, unitMs] = units.find(([, least]) => whole >= least) ?? ['ms', 1];
  return `${Math.floor(whole / unitMs)} ${unit}`;
}

/** How long ago, or in how long; the instant itself is in its title. `nowMs` is when the answer was read, by the store's clock. */
export function distance(atMs: number, nowMs: number): Html {
  const iso = new Date(atMs).toISOString();
  const [length, isNear] = [lengthOf(nowMs - atMs), Math.abs(nowMs - atMs) < 1_000];
  return html`<time datetime="${iso}" title="${iso}" data-near>${isNear ? 'just now' : atMs > nowMs ? `in ${length}` : `${length} ago`}</time>`;
}

/** A text of a user's: it may be written in any direction, and is copied by a click. */
export const named = (text: string): Html => html`<bdi class="id" data-copy>${text}</bdi>`;

/** By the last part of its full name. */
export const topicName = (topic: string): Html => named(topic.slice(topic.lastIndexOf('/') + 1));

export const linkTo = (path: string, query: Parameters<typeof link>[1], text: Shown): Html =>
  html`<a href="${link(path, query)}">${text}</a>`;

export const streamLink = (stream: string, consumer?: string): Html =>
  linkTo('stream', { stream, consumer }, html`<bdi class="id">${stream}</bdi>`);

export const keyLink = (key: string): Html => linkTo('message', { key }, html`<bdi class="id">${key}</bdi>`);

/** Why a run failed, and where: `PaymentError (CARD_DECLINED) at src/billing.ts:17`. */
export const failureText = ({ name, code, place }: Failure): string =>
  `${name || 'an error without a name'}${code && ` (${code})`}${place ? ` at ${place}` : ''}`;

export type Deed = {
  readonly action: string;
  /** What the button says. */
  readonly label: string;
  /** What the page showed, so that an old page does no harm. */
  readonly fields: Readonly<Record<string, string | number | undefined>>;
};

/** A button, for whoever may do it. The form goes to the address of its own page, which keeps the reader there. */
export const button = (view: Pick<View, 'may'>, deed: Deed, kind = 'main'): Html | undefined =>
  view.may(deed.action) ? form(deed, kind) : undefined;

function form({ action, label, fields }: Deed, kind: string, input?: Html): Html {
  const all = Object.entries({ action, ...fields }).filter(([, value]) => value !== undefined);
  const hidden = all.map(([name, value]) => html`<input type="hidden" name="${name}" value="${value}">`);
  return html`<form method="post">${hidden}${input}<button class="${kind}">${label}</button></form>`;
}

export type AskedDeed = Deed & {
  /** Of the question on its page. It names what is asked about: one that is open stays so while the page refreshes, and must not become another. */
  readonly id: string;
  readonly before: Shown;
  readonly after: Shown;
  /** What the reader has to say. */
  readonly input?: Html;
};

/** A button for what cannot be undone: it says what is and what will be, and then asks for another click. */
export function askedButton(view: Pick<View, 'may'>, { id, before, after, input, ...deed }: AskedDeed, kind = 'main'): Html | undefined {
  if (!view.may(deed.action)) return undefined;
  return html`
<details class="ask" id="${id}"><summary class="${kind}">${deed.label} …</summary>
${facts([
  ['Now', before],
  ['Then', after],
])}
${form(deed, 'danger', input)}
</details>`;
}

/** A button behind which the body of a message stands; also for those who may only read. */
export const lookButton = (view: Pick<View, 'showsPayloads'>, body: string | undefined, label = 'Show body'): Html | undefined =>
  body !== undefined && view.showsPayloads ? form({ action: 'message.body', label, fields: { body } }, 'quiet') : undefined;

export const facts = (rows: readonly (readonly [string, Shown])[]): Html =>
  html`<dl>${rows.map(([name, value]) => value !== undefined && value !== '' && html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;

export function table(head: readonly string[], rows: readonly (readonly Shown[])[]): Html {
  const cells = (row: readonly Shown[]) => row.map((cell, index) => html`<td data-head="${head[index]}">${cell}</td>`);
  return html`<table><thead><tr>${head.map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
<tbody>${rows.map((row) => html`<tr>${cells(row)}</tr>`)}</tbody></table>`;
}

/** The way on in a list that is longer than a page. Back leads the browser's own button. */
export const pager = (path: string, query: URLSearchParams, next: string | undefined): Html | undefined =>
  next === undefined ? undefined : html`<p class="pager">${linkTo(path, { ...Object.fromEntries(query), after: next }, 'Next page')}</p>`;

export const count = ({ count: counted, isMore }: { readonly count: number; readonly isMore: boolean }): string =>
  isMore ? `more than ${grouped(counted)}` : grouped(counted);

export const grouped = (number: number): string => number.toLocaleString('en');

export const plural = (number: number, one: string, many = `${one}s`): string => `${grouped(number)} ${number === 1 ? one : many}`;
