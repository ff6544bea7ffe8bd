import { sumOf } from '../../operator/overview/decide.ts';
import type { DiagnosedDelay } from '../../operator/reports/delayed.ts';
import type { Reports } from '../../operator/reports/reports.ts';
import type { Recurrence } from '../../shared/core/ports.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { isTaskId } from '../../shared/delay/tasks.ts';
import { diagnosisOf, notCheckedHints, toneOf } from '../view/diagnosis.ts';
import { hiddenFields } from '../view/fields.ts';
import { type Html, html } from '../view/html.ts';
import {
  askedButton,
  count,
  distance,
  dueInput,
  empty,
  exactLengthOf,
  facts,
  form,
  instant,
  keyLink,
  lengthOf,
  linkTo,
  lookButton,
  named,
  pager,
  plural,
  type Row,
  shortCount,
  table,
  topicName,
} from '../view/parts.ts';
import { diagnosisBadge } from '../view/states.ts';
import type { Action, Page, Section, View } from '../view/view.ts';
import { delayActions, endOf } from './delay-actions.ts';
import { timeOf } from './emulator-time.ts';
import { remedies } from './remedies.ts';

const page: Page = async (view, query) => {
  const id = query.get('id');
  if (id !== null) return one(view, id);
  const topic = query.get('topic') || undefined;
  const { rows, next, isMore, notChecked, nowMs } = await view.read(
    'delayed',
    query.get('after') ?? undefined,
    topic,
  );
  const shown = rows.map((row) => rowOf(view, row, nowMs));
  const list = table(['State', 'Due', 'Key', 'Delay id', 'Topic', 'Repeats', ''], shown);
  const filter =
    topic !== undefined &&
    html`<p class="cut">Only topic ${topicName(topic)}. ${linkTo('delayed', {}, 'Show all')}</p>`;
  const cut = html`<p class="cut">Showing ${rows.length}, not necessarily the earliest; there are more. The list of all topics is in order of due time.</p>`;
  return html`
<h1>Delayed</h1>
<div id="delayed" data-live>
${problemsOf(view, rows, nowMs)}${notCheckedHints(notChecked).map((hint) => html`<p>${hint}</p>`)}
${filter || (rows.length > 0 && (await dueTimes(view)))}
${rows.length > 0 ? list : empty('No delayed messages.')}
${filter && isMore ? cut : pager('delayed', query, next)}
<div class="hint" id="time">${await timeOf(view)}${await lateness(view)}</div>
</div>`;
};

/** Renders one panel for each cause of problems, with the diagnosis of its first message. */
const problemsOf = (view: View, rows: readonly DiagnosedDelay[], nowMs: number): readonly Html[] =>
  rows
    .filter(
      ({ diagnosis: { level, cause } }, index) =>
        level === 'problem' && rows.findIndex((row) => row.diagnosis.cause === cause) === index,
    )
    .map(
      ({ diagnosis, key, id }) => html`<section class="why bad" id="${diagnosis.cause}">
${diagnosisOf(diagnosis, nowMs, [['Earliest', linkTo('delayed', { id }, key || id)]])}<div class="buttons">${remedies(view, diagnosis, {})}</div></section>`,
    );

function rowOf(
  view: View,
  { id, key, target, dueAtMs, recurrence, body, diagnosis }: DiagnosedDelay,
  nowMs: number,
): Row {
  const isProblem = diagnosis.level === 'problem';
  const cells = [
    diagnosisBadge(diagnosis),
    distance(dueAtMs, nowMs),
    key !== '' && keyLink(key),
    linkTo(
      'delayed',
      { id },
      html`<bdi class="id" title="${id}">${isTaskId(id) ? `${id.slice(0, 8)}…` : id}</bdi>`,
    ),
    topicName(target),
    recurrence && repeats(recurrence),
    html`<div class="buttons">${!isProblem && remedies(view, diagnosis, {}, 'quiet')}${lookButton(view, body)}</div>`,
  ];
  return { id: `delay ${id}`, isProblem, cells };
}

const repeats = (recurrence: Recurrence): string =>
  'everyMs' in recurrence
    ? `every ${exactLengthOf(recurrence.everyMs)}`
    : `${recurrence.cron} in ${recurrence.timeZone}`;

async function lateness(view: View): Promise<Html | false> {
  const { count: published, p50Ms, p99Ms } = await view.read('lateness');
  return (
    published > 0 &&
    html`<p>Published in this hour and the one before: ${plural(published, 'message')}. Lateness: median ${lengthOf(p50Ms)}, p99 ${lengthOf(p99Ms)}.</p>`
  );
}

/** Counting stops at this number for each bar of the chart, to limit the page's database reads. */
const maxCountPerBar = 2_000;

/**
 * The chart of due times. Counting costs up to 240 reads, so the chart is shown at once only on an
 * emulator, and otherwise after a click.
 */
const dueTimes = async (view: View): Promise<Html> =>
  view.place.kind === 'emulator'
    ? timeLine(await view.read('dueTimes', maxCountPerBar))
    : html`<div class="buttons">${form({ action: 'delayed.times', label: 'Chart by due time', fields: {} }, 'quiet')}</div>`;

/** A bar chart of messages by due time. Each bar covers a longer period than the previous bar. */
function timeLine({ bars, nowMs }: Awaited<ReturnType<Reports['dueTimes']>>): Html {
  const highest = Math.max(...bars.map((bar) => bar.count));
  const drawn = bars.map((bar, index) => {
    const percent = bar.count === 0 ? 0 : Math.max(Math.round((bar.count / highest) * 100), 3);
    const within =
      index === 0
        ? 'past due'
        : Number.isFinite(bar.untilMs)
          ? lengthOf(bar.untilMs - nowMs)
          : 'later';
    return html`<li${index === 0 && bar.count > 0 && html` class="bad"`}><b>${bar.count > 0 && shortCount(bar)}</b><svg aria-hidden="true"><rect y="${100 - percent}%" width="100%" height="${percent}%"/></svg>${within}</li>`;
  });
  const sum = sumOf(bars);
  return html`
<div id="times" class="panel"><span class="hint">${count(sum)} delayed, by time until due</span>
<ol class="columns" aria-label="${count(sum)} by due time">${drawn}</ol></div>`;
}

const showTimes: Action = async (view) => ({
  kind: 'done',
  isPage: true,
  text: html`<h1>Delayed</h1>${timeLine(await view.read('dueTimes'))}`,
});

/** The detail page of one message that is or was delayed. */
async function one(view: View, id: string): Promise<Html> {
  const { found, nowMs } = await view.read('delay', id);
  if (!found)
    return html`<h1>${named(id)}</h1><p class="notice">No delayed message has this id.</p>`;
  const { state, dueAtMs, target, key, recurrence, messageId, diagnosis, body } = found;
  // For a message that was published or cancelled, show only the outcome. What happened after the
  // publish is on the "Message" page.
  const status =
    isActive(found) || diagnosis.state === 'dead'
      ? html`<section class="why ${toneOf(diagnosis)}">${diagnosisOf(diagnosis, nowMs)}
<div class="buttons">${remedies(view, diagnosis, {})}${isActive(found) && lookButton(view, body)}</div></section>`
      : html`<section class="why plain"><p>${endOf(found)}</p></section>`;
  return html`
<h1>${named(id)}</h1>
<div id="entry" data-live>
${status}
${facts([
  ['Key', key && keyLink(key)],
  ['Due', instant(dueAtMs)],
  ['Repeats', recurrence ? repeats(recurrence) : undefined],
  ['Topic', named(target)],
  ['Last message id', messageId ?? undefined],
])}
${state === 'pending' && changes(view, found)}
</div>`;
}

function changes(view: View, found: DiagnosedDelay): Html {
  const { id, key, generation, dueAtMs, recurrence } = found;
  const cancelling = {
    action: 'delay.cancel',
    label: 'Cancel',
    fields: { id, generation },
    id: `cancel-${generation}`,
    before: html`${named(key || id)} is due at ${instant(dueAtMs)}.`,
    after: recurrence ? 'It is never published again.' : 'It is never published.',
  };
  const typed = view.typed('delay.reschedule');
  const rescheduling = html`<form method="post" class="line">${hiddenFields({ action: 'delay.reschedule', form: view.system.randomId(), id, generation, typed: 'yes' })}
<label>New due time ${dueInput('at', 'New due time', typed?.typed && typed.at)}</label><button>Reschedule</button></form>`;
  return html`${view.may('delay.reschedule') && rescheduling}<div class="buttons">${askedButton(view, cancelling, 'beside')}</div>`;
}

export const delayed: Section = {
  path: 'delayed',
  title: 'Delayed',
  page,
  actions: delayActions,
  looks: { 'delayed.times': showTimes },
  badge: ({ overdue, delayed: all }) =>
    overdue.count > 0
      ? { count: overdue, tone: 'bad', what: 'overdue' }
      : { count: all, tone: 'plain', what: 'delayed' },
};
