import { queueMismatch } from '../../runtime/stored-delays.ts';
import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import type { Recurrence } from '../../shared/core/ports.ts';
import type { Delayed, Delays } from '../../shared/delay/client.ts';
import { isTaskId } from '../../shared/delay/tasks.ts';
import type { DelayRow } from '../../shared/store/inspection.ts';
import { type Bar, readDelayed, readDueTimes } from '../reads/delayed.ts';
import { type Html, html } from '../view/html.ts';
import {
  askedButton,
  button,
  count,
  distance,
  facts,
  instant,
  keyLink,
  lengthOf,
  linkTo,
  lookButton,
  named,
  pager,
  plural,
  table,
} from '../view/parts.ts';
import type { Action, Outcome, Page, Section, View } from '../view/view.ts';
import { timeOf } from './emulator-time.ts';
import { oncePerForm } from './form-once.ts';

const page: Page = async (view, query) => {
  const id = query.get('id');
  if (id !== null) return one(view, id);
  const { rows, next, nowMs } = await view.read(readDelayed, query.get('after') ?? undefined);
  // Counting costs a project up to 220 reads each time, and an emulator nothing.
  const times =
    view.place.kind === 'emulator'
      ? timeLine(await view.read(readDueTimes))
      : html`<form method="post"><input type="hidden" name="action" value="delayed.times"><button class="quiet">Show when they are due</button></form>`;
  return html`
<h1>Delayed</h1>
<div id="delayed" data-live>
${await timeOf(view)}
${rows.length === 0 ? html`<p class="hint">No message waits for its time.</p>` : times}
${
  rows.length > 0 &&
  table(
    ['Due', 'Id', 'Key', 'Topic', 'Again', ''],
    rows.map((row) => cellsOf(view, row, nowMs)),
  )
}
${pager('delayed', query, next)}
</div>
<p class="hint">With <code>DELAY_LEDGER=ids</code> messages without an id of their own are not here.</p>`;
};

const cellsOf = (view: View, { id, key, target, dueAtMs, generation, recurrence, body }: DelayRow, nowMs: number) => [
  distance(dueAtMs, nowMs),
  linkTo('delayed', { id }, html`<bdi class="id" title="${id}">${isTaskId(id) ? `${id.slice(0, 8)}…` : id}</bdi>`),
  key !== '' && keyLink(key),
  named(target.slice(target.lastIndexOf('/') + 1)),
  recurrence && again(recurrence),
  html`<div class="buttons">${dueNow(view, { id, generation }, 'quiet')}${lookButton(view, body)}</div>`,
];

const again = (recurrence: Recurrence): string =>
  'everyMs' in recurrence ? `every ${plural(recurrence.everyMs / 1_000, 'second')}` : `${recurrence.cron} in ${recurrence.timeZone}`;

const dueNow = (view: View, { id, generation }: Pick<Delayed, 'id' | 'generation'>, kind: string) =>
  button(view, { action: 'delay.reschedule', label: 'Due now', fields: { form: view.system.randomId(), id, generation, at: 'now' } }, kind);

const barWidth = 50;
const [tallest, labelHeight] = [64, 13];

/** How many messages are due when: each bar is of a longer time than the one before it. */
function timeLine({ bars, nowMs }: { readonly bars: readonly Bar[]; readonly nowMs: number }): Html {
  const highest = Math.max(...bars.map((bar) => bar.count));
  const text = (x: number, y: number, shown: string) =>
    html`<text x="${x + barWidth / 2}" y="${y}" text-anchor="middle" font-size="11" fill="currentColor">${shown}</text>`;
  const drawn = bars.map((bar, index) => {
    const tall = bar.count === 0 ? 0 : Math.max((bar.count / highest) * tallest, 2);
    const [x, y] = [index * barWidth, labelHeight + tallest - tall];
    const within = index === 0 ? 'overdue' : Number.isFinite(bar.untilMs) ? lengthOf(bar.untilMs - nowMs) : 'later';
    return html`<rect x="${x}" y="${y}" width="${barWidth - 4}" height="${tall}"/>${bar.count > 0 && text(x, y - 2, count(bar))}${text(x, tallest + 2 * labelHeight, within)}`;
  });
  const sum = { count: bars.reduce((total, bar) => total + bar.count, 0), isMore: bars.some(({ isMore }) => isMore) };
  return html`
<div id="times"><svg class="bars" viewBox="0 0 ${bars.length * barWidth} ${tallest + 2 * labelHeight + 4}" role="img" aria-label="${count(sum)} by due time">${drawn}</svg>
<p class="hint">${count(sum)} wait, by how long from now they are due at most</p></div>`;
}

const showTimes: Action = async (view) => ({
  kind: 'done',
  text: timeLine(await view.read(readDueTimes)),
});

const stateNames = { pending: 'waits', releasing: 'is being published', fired: 'was published', cancelled: 'is cancelled' } as const;

/** One message that is or was delayed, and all that can be done about it. */
async function one(view: View, id: string): Promise<Html> {
  const { found, nowMs } = await view.read(async ({ clock }) => ({
    reads: 1,
    nowMs: clock.nowMs(),
    lacksIndex: false,
    found: await view.delays?.get(id),
  }));
  if (!found) return html`<h1>${named(id)}</h1><p class="notice">Nothing is known under this id.</p>`;
  const { state, dueAtMs, generation, target, key, recurrence, messageId } = found;
  const deed = (action: string, label: string, fields: object = {}) => ({
    action,
    label,
    fields: { form: view.system.randomId(), id, generation, ...fields },
  });
  const isOverdue = state === 'pending' && dueAtMs < nowMs;
  const cancelling = {
    ...deed('delay.cancel', 'Cancel'),
    id: 'cancel',
    before: 'It comes at its time.',
    after: recurrence ? 'It never comes again.' : 'It never comes.',
  };
  return html`
<h1>${named(id)}</h1>
<div id="entry" data-live>
<section class="why ${isOverdue ? 'bad' : state === 'pending' ? 'wait' : 'plain'}">
<p>${state === 'pending' ? html`It ${isOverdue ? 'was' : 'is'} due ${distance(dueAtMs, nowMs)}.` : over(found)}</p>
${
  state === 'pending' &&
  html`<div class="buttons">
${dueNow(view, found, 'main')}
${button(view, deed('delay.reschedule', 'Give it a new task', { at: 'same' }), '')}
${askedButton(view, cancelling, '')}
</div>`
}
</section>
${facts([
  ['Due', instant(dueAtMs)],
  ['Again', recurrence ? again(recurrence) : undefined],
  ['Topic', named(target)],
  ['Key', key && keyLink(key)],
  ['Last published as', messageId ?? undefined],
])}
</div>
${state === 'pending' && view.may('delay.reschedule') && laterForm(found, view.system.randomId())}`;
}

const laterForm = ({ id, generation }: Delayed, form: string) => html`
<form method="post" class="line">
<input type="hidden" name="action" value="delay.reschedule"><input type="hidden" name="form" value="${form}"><input type="hidden" name="id" value="${id}"><input type="hidden" name="generation" value="${generation}">
<label>Another time <input name="at" placeholder="2h, 30d or 2026-01-31T09:30Z" required></label><button>Reschedule</button>
</form>`;

/** What became of it meanwhile, where there is nothing left to change. */
const over = ({ state, messageId, isDeadLetter }: Delayed): string =>
  isDeadLetter ? 'It became a dead letter.' : `It ${stateNames[state]}${state === 'fired' ? ` as ${messageId}` : ''}.`;

type Change = (delays: Delays, current: Delayed) => Promise<Outcome>;

/** Changes what the form's page showed, and nothing that somebody has put in its place. */
async function changed(view: View, form: URLSearchParams, change: Change): Promise<Outcome> {
  const id = form.get('id') ?? '';
  const { delays } = view;
  if (!delays)
    return { kind: 'refused', text: 'No queue is known that holds delayed messages; TASK_QUEUES names them.', about: { delayId: id } };
  const current = await delays.get(id);
  if (!current) return { kind: 'refused', text: 'Nothing is delayed under this id.', about: { delayId: id } };
  const { state, generation, dueAtMs } = current;
  const about = { delayId: id, before: { state, generation, dueAtMs } };
  if (state !== 'pending') return { kind: 'nothing', text: over(current), about };
  const shown = form.get('generation');
  if (shown !== null && shown !== String(generation))
    return {
      kind: 'refused',
      text: html`Nothing was done: it was changed since the button was shown, and is due at ${instant(dueAtMs)}.`,
      about,
    };
  try {
    const outcome = await change(delays, current);
    return { ...outcome, about: { ...about, ...outcome.about } };
  } catch (error) {
    if (errorCodeOf(error) !== 'MALFORMED_MESSAGE') throw error;
    return { kind: 'refused', text: textOf(error), about };
  }
}

const cancel: Action = (view, form) =>
  changed(view, form, async (delays, { id }) => {
    const { outcome } = await delays.cancel(id);
    if (outcome === 'tooLate') return { kind: 'refused', text: 'It is too late: it was published, or is about to be.' };
    return { kind: 'done', text: html`${named(id)} is cancelled, and never comes.`, about: { after: { state: 'cancelled' } } };
  });

const reschedule = oncePerForm((view, form) =>
  changed(view, form, async (delays, current) => {
    const { RELEASE_SERVICE, RELEASE_URL } = view.settings;
    const mismatch = await queueMismatch(view.runtime, current.id);
    if (mismatch) return { kind: 'refused', text: `Nothing was done: ${mismatch}.` };
    if (view.place.kind === 'project' && view.runtime.config.delays.hasQueue && !RELEASE_SERVICE && !RELEASE_URL)
      return {
        kind: 'refused',
        text: 'This makes a task, and neither RELEASE_SERVICE nor RELEASE_URL says whom that calls. Start the console with what the delay function has.',
      };
    const at = form.get('at') ?? '';
    const end = await delays.reschedule(current.id, at === 'same' ? current.dueAtMs : at === 'now' ? 'PT0S' : atOf(at));
    if (end.outcome !== 'rescheduled') return { kind: 'refused', text: 'It is too late: it was published or cancelled just now.' };
    const after = { generation: end.generation, dueAtMs: end.dueAtMs };
    return { kind: 'done', text: html`${named(current.id)} is due at ${instant(end.dueAtMs)}.`, about: { after } };
  }),
);

/** `2h` as `PT2H`, as the library reads a length of time; anything else as it is. */
export function atOf(text: string): string {
  const [, count, unit = ''] = /^(\d{1,9})\s*(s|m|min|h|d)$/.exec(text.trim()) ?? [];
  if (count === undefined) return text.trim();
  return unit === 'd' ? `P${count}D` : `PT${count}${unit.charAt(0).toUpperCase()}`;
}

export const delayed: Section = {
  path: 'delayed',
  title: 'Delayed',
  page,
  actions: { 'delay.cancel': cancel, 'delay.reschedule': reschedule },
  looks: { 'delayed.times': showTimes },
};
