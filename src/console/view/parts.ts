import type { Count, LimitedRows } from '../../shared/backends/store/inspection.ts';
import { type Fields, hiddenFields } from './fields.ts';
import { type Html, html, link, type Shown } from './html.ts';
import type { View } from './view.ts';

/**
 * Parts that several pages share. See also `states.ts`, `failure.ts`, `confirm.ts` and `fields.ts`.
 */

/**
 * Shown for an invalid timestamp, so that a record that was edited by hand does not break its page.
 */
const unknownTime = html`unknown`;

/** Renders a timestamp in UTC. `script.js` converts it to the zone that the viewer chose. */
export function instant(atMs: number): Html {
  const iso = new Date(atMs).toJSON();
  if (!iso) return unknownTime;
  const text = `${iso.slice(0, 19).replace('T', ' ')} UTC`;
  return html`<time datetime="${iso}" title="${text}">${text}</time>`;
}

/** A time in a sentence. One after a flag, as in `--from TIME`, is part of a command. */
const timeInSentence =
  /(?<= (?:after|at|before|by|from|is|since|until) )(\d{4}-\d\d-\d\dT[\d:]{8}Z)(?=[.,;]?(?: |$))/;

/** Renders sentences that the CLI prints too, with their times in the zone of the page. */
export const prose = (text: string): Html =>
  html`${text.split(timeInSentence).map((part, index) => (index % 2 === 0 ? part : instant(Date.parse(part))))}`;

/**
 * A field for a duration or a time. `script.js` names the page's zone beside it, and posts that
 * zone as the field `zone`.
 */
export const dueInput = (name: string, label: string, value: string | undefined): Html =>
  html`<input name="${name}" aria-label="${label}" value="${value}" placeholder="now, 2h, 30d or YYYY-MM-DD 09:30" size="32"> <small data-zone>UTC</small>`;

/** A row of `facts` with a text field. */
export function inputRow(label: string, name: string, value: Shown, example?: string) {
  const input = html`<input name="${name}" aria-label="${label}" value="${value}"${example && html` placeholder="${example}"`}>`;
  return [label, input] as const;
}

/** Units of time, the largest first. */
const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
  ['ms', 1],
] as const;

/** Formats a duration in its largest unit, such as `7 min`. */
export function lengthOf(ms: number): string {
  const exact = Math.abs(ms);
  // Round to seconds, so that the time spent on rendering does not turn `1 h` into `59 min`.
  const whole = exact < 1_000 ? exact : Math.round(exact / 1_000) * 1_000;
  const [unit, unitMs] = units.find(([, least]) => whole >= least) ?? ['ms', 1];
  return `${Math.floor(whole / unitMs)} ${unit}`;
}

/** Formats a duration without rounding, such as `90 min`. */
export function exactLengthOf(ms: number): string {
  const [unit, unitMs] = units.find(([, size]) => ms % size === 0) ?? ['ms', 1];
  return `${ms / unitMs} ${unit}`;
}

/**
 * Renders a relative time, such as `7 min ago` or `in 2 h`, with the timestamp as its tooltip.
 * `nowMs` is the time of the read, by the store's clock.
 */
export function distance(atMs: number, nowMs: number): Html {
  const iso = new Date(atMs).toJSON();
  if (!iso) return unknownTime;
  const [length, isNear] = [lengthOf(nowMs - atMs), Math.abs(nowMs - atMs) < 1_000];
  return html`<time datetime="${iso}" title="${iso}" data-near>${isNear ? 'just now' : atMs > nowMs ? `in ${length}` : `${length} ago`}</time>`;
}

/** Renders user-supplied text, in any writing direction. A click copies the text. */
export const named = (text: string): Html => html`<bdi class="id" data-copy>${text}</bdi>`;

/** Renders a topic's short name. */
export const topicName = (topic: string): Html => named(topic.slice(topic.lastIndexOf('/') + 1));

export const linkTo = (path: string, query: Parameters<typeof link>[1], text: Shown): Html =>
  html`<a href="${link(path, query)}">${text}</a>`;

export const streamLink = (stream: string, consumer?: string): Html =>
  linkTo('stream', { stream, consumer }, html`<bdi class="id">${stream}</bdi>`);

export const keyLink = (key: string): Html =>
  linkTo('message', { key }, html`<bdi class="id">${key}</bdi>`);

export type Deed = {
  readonly action: string;
  /** The button's text. */
  readonly label: string;
  /** The state that the page showed, so that the action can detect an outdated page. */
  readonly fields: Fields;
};

/**
 * A button, if the viewer may use it. The form posts to its own page, so the viewer stays there.
 */
export const button = (view: Pick<View, 'may'>, deed: Deed, kind = 'main'): Html | undefined =>
  view.may(deed.action) ? form(deed, kind) : undefined;

/**
 * A form with one button. It does not check the viewer's permissions, so it suits read-only
 * actions.
 */
export function form({ action, label, fields }: Deed, kind: string, input?: Html): Html {
  return html`<form method="post">${hiddenFields({ action, ...fields })}${input}<button class="${kind}">${label}</button></form>`;
}

export type AskedDeed = Deed & {
  /**
   * An element id that is unique on its page and names the item that the action changes. An open
   * confirmation survives a refresh by this id, and must not end up on another item.
   */
  readonly id: string;
  readonly before: Shown;
  readonly after: Shown;
  /** Fields for the viewer to fill in. */
  readonly input?: Html;
};

/**
 * A button for an irreversible action, with an inline confirmation that shows the state before and
 * after. In a table row, use `confirmButton`.
 */
export function askedButton(
  view: Pick<View, 'may' | 'typed'>,
  { id, before, after, input, ...deed }: AskedDeed,
  kind = 'main',
): Html | undefined {
  if (!view.may(deed.action)) return undefined;
  return html`
<details class="ask" id="${id}"${input && view.typed(deed.action) && html` open`}><summary class="${kind}">${deed.label} …</summary>
${facts([
  ['Now', before],
  ['After', after],
])}
${form(deed, 'danger', input)}
</details>`;
}

/** A button that shows a payload. Read-only viewers get this button too. */
export const lookButton = (
  view: Pick<View, 'showsPayloads'>,
  body: string | undefined,
  label = 'Show body',
): Html | undefined =>
  body !== undefined && view.showsPayloads
    ? form({ action: 'message.body', label, fields: { body } }, 'quiet')
    : undefined;

export const facts = (rows: readonly (readonly [string, Shown])[]): Html =>
  html`<dl>${rows.map(([name, value]) => value !== undefined && value !== '' && html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;

/** A table column. A column of numbers is right-aligned, and `hint` explains the heading. */
export type Column =
  string | { readonly title: string; readonly isNumber?: boolean; readonly hint?: string };

/**
 * A table row. With an `id` that is unique on its page, the row and the focus in it survive a
 * refresh that adds or removes other rows.
 */
export type Row =
  | readonly Shown[]
  | { readonly id: string; readonly isProblem?: boolean; readonly cells: readonly Shown[] };

export const numberColumn = (title: string, hint?: string): Column => ({
  title,
  isNumber: true,
  ...(hint && { hint }),
});

export function table(
  head: readonly Column[],
  rows: readonly Row[],
  kind?: 'problems' | 'subscriptions',
): Html {
  const columns = head.map((column) => (typeof column === 'string' ? { title: column } : column));
  const aligned = (index: number) => columns[index]?.isNumber && html` class="number"`;
  const cellsOf = (cells: readonly Shown[]) =>
    cells.map(
      (cell, index) => html`<td data-head="${columns[index]?.title}"${aligned(index)}>${cell}</td>`,
    );
  const rowOf = (row: Row) =>
    'cells' in row
      ? html`<tr id="${row.id}"${row.isProblem && html` class="problem"`}>${cellsOf(row.cells)}</tr>`
      : html`<tr>${cellsOf(row)}</tr>`;
  const headings = columns.map(
    ({ title, hint }, index) =>
      html`<th scope="col"${aligned(index)}${hint && html` title="${hint}"`}>${title}</th>`,
  );
  return html`<div class="table${kind && ` ${kind}`}"><table><thead><tr>${headings}</tr></thead>
<tbody>${rows.map(rowOf)}</tbody></table></div>`;
}

/** The note that replaces a table without rows. */
export const empty = (text: Shown): Html => html`<p class="empty">${text}</p>`;

export type Tab = { readonly label: Shown; readonly href: string; readonly isCurrent: boolean };

export const tabs = (label: string, all: readonly Tab[]): Html =>
  html`<nav class="tabs" aria-label="${label}">${all.map((tab) => html`<a href="${tab.href}"${tab.isCurrent && html` aria-current="true"`}>${tab.label}</a>`)}</nav>`;

/**
 * The note below a truncated list that has no next page. `rest` says where to find the other rows.
 */
export const cutNote = ({ rows, isMore }: LimitedRows<unknown>, rest?: Shown): Html | undefined =>
  isMore
    ? html`<p class="cut">Showing the first ${grouped(rows.length)}; there are more. ${rest}</p>`
    : undefined;

/** The "Next page" link below a list. */
export const pager = (
  path: string,
  query: URLSearchParams,
  next: string | undefined,
): Html | undefined =>
  next === undefined
    ? undefined
    : html`<p class="pager">There are more. ${linkTo(path, { ...Object.fromEntries(query), after: next }, 'Next page')}</p>`;

/** Formats a count, with a `+` if counting stopped at its limit, as in `10,000+`. */
export const shortCount = ({ count: counted, isMore }: Count): string =>
  `${grouped(counted)}${isMore ? '+' : ''}`;

/**
 * Renders a count in a table. Only a count above zero is coloured and links to its list.
 * @param counted `undefined` if counting was not possible
 */
export function countCell(
  counted: Count | undefined,
  { href, tone }: { readonly href?: string; readonly tone?: 'wait' | 'bad' } = {},
): Html {
  if (!counted) return html`<span class="count zero" title="Not checked">?</span>`;
  if (counted.count === 0 && !counted.isMore) return html`<span class="count zero">0</span>`;
  const text = shortCount(counted);
  return href === undefined
    ? html`<span class="count ${tone}">${text}</span>`
    : html`<a class="count ${tone}" href="${href}">${text}</a>`;
}

export const count = ({ count: counted, isMore }: Count): string =>
  isMore ? `more than ${grouped(counted)}` : grouped(counted);

export const grouped = (number: number): string => number.toLocaleString('en');

export const plural = (number: number, one: string, many = `${one}s`): string =>
  `${grouped(number)} ${number === 1 ? one : many}`;
