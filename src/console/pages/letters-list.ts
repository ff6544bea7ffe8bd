import { reasonSentence } from '../../operator/dead-letters/explanations.ts';
import { letterBodyName } from '../../operator/reports/body.ts';
import type { LetterList } from '../../operator/reports/dead-letters.ts';
import { malformed } from '../../shared/core/errors.ts';
import { ordersBySubscription } from '../../shared/failures/dead-letters/decide-order.ts';
import { causeDetailOf, decodeGroup } from '../../shared/failures/dead-letters/group-key.ts';
import type { DeadLetterRow } from '../../shared/failures/dead-letters/inspection.ts';
import type { DeadLetterQuery } from '../../shared/failures/dead-letters/store.ts';
import { errorAdvice } from '../view/failure.ts';
import { hiddenFields } from '../view/fields.ts';
import { type Html, html, link } from '../view/html.ts';
import { orderWarning } from '../view/order.ts';
import {
  distance,
  empty,
  linkTo,
  named,
  numberColumn,
  pager,
  streamLink,
  table,
} from '../view/parts.ts';
import type { View } from '../view/view.ts';
import { groupButtons } from './letters-batch.ts';
import { letterButtons } from './letters-one.ts';
import {
  allGroups,
  causeIn,
  causeOf,
  causeOfGroup,
  heading,
  letters,
  path,
  reasonBadge,
  sourceOf,
} from './letters-parts.ts';

/** Lists the dead letters of a group, oldest first. */
export async function groupPage(view: View, query: URLSearchParams): Promise<Html> {
  const group = decodeGroup(query.get('group') ?? '');
  const cause = causeIn(query);
  const list = await view.read('deadLetters', { group, cause }, query.get('after') ?? undefined);
  const { latest, total, rows, startedAtMs: untilMs } = list;
  const [first] = rows;
  const common =
    cause !== undefined &&
    first &&
    causeOfGroup({ failure: first.failure ?? undefined, detail: causeDetailOf(first) });
  const summary =
    latest &&
    total?.count !== 0 &&
    html`
<section class="why dead">
<p>${reasonBadge(group.reason)} ${reasonSentence(group.reason)}</p>
${common}${errorAdvice(latest.failure)}
${groupButtons(view, { group, cause, untilMs, untilOrderMs: latest.orderMs })}
</section>
<h2>${total ? letters(total) : `${letters({ count: rows.length, isMore: false })} on this page`} <small>oldest first</small></h2>`;
  return html`
${heading(html`${sourceOf(group)}, ${group.reason}`, allGroups)}
<div id="letters" data-live>${summary}${rowsOf(view, query, list, false)}</div>`;
}

const filters = ['key', 'stream', 'consumer', 'subscription', 'batch'] as const;

/**
 * Lists dead letters across groups, filtered by key, stream, batch or whether they are being
 * retried.
 */
export async function listPage(view: View, query: URLSearchParams): Promise<Html> {
  const state = query.get('state') ?? 'dead';
  if (state !== 'dead' && state !== 'retrying') throw malformed('state must be dead or retrying');
  const given = filters.flatMap((name) =>
    query.get(name) ? [[name, query.get(name) ?? ''] as const] : [],
  );
  const filter: DeadLetterQuery = { state, ...Object.fromEntries(given) };
  const list = await view.read('deadLetters', filter, query.get('after') ?? undefined);
  // A pasted key often has white space around it, but a key may also really have some.
  if (list.rows.length === 0 && filter.key?.trim() && filter.key !== filter.key.trim())
    return listPage(
      view,
      new URLSearchParams({ ...Object.fromEntries(query), key: filter.key.trim() }),
    );
  const about = given.map(([name, value]) =>
    name === 'batch' ? ' of this "Retry all"' : html` with ${name} ${named(value)}`,
  );
  return html`
${heading(state === 'dead' ? (filter.batch ? 'Failed again' : 'Dead letters') : 'Retrying', allGroups)}
<div id="letters" data-live>
<h2>${list.total && letters(list.total)}${about}${state === 'retrying' && html` <small>A running service picks them up; a push service does so on its next tick.</small>`}</h2>
${rowsOf(view, query, list, true)}
</div>`;
}

/**
 * The "Show body" button. It opens the dead letter's own page, so that the body appears beside the
 * key and the error.
 */
const bodyButton = (id: string): Html =>
  html`<form method="post" action="${link(path, { id })}">${hiddenFields({ action: 'message.body', body: letterBodyName(id) })}<button class="quiet">Show body</button></form>`;

function rowsOf(
  view: View,
  query: URLSearchParams,
  { rows, next, nowMs, lacksIndex }: LetterList,
  isMixed: boolean,
): Html {
  if (rows.length === 0 && next !== undefined)
    return html`${empty('None on this page.')}${pager(path, query, next)}`;
  if (rows.length === 0)
    return empty(
      lacksIndex ? 'This list cannot be read without its index.' : 'No dead letters here.',
    );
  const hasStreams = rows.some(({ stream }) => stream !== '');
  const cellsOf = (letter: DeadLetterRow) => [
    linkTo(path, { id: letter.id }, html`<bdi class="id">${letter.key}</bdi>`),
    ...(isMixed ? [sourceOf(letter), reasonBadge(letter.reason)] : []),
    ...(hasStreams
      ? [letter.stream !== '' && html`${streamLink(letter.stream, letter.consumer)} #${letter.seq}`]
      : []),
    causeOf(letter),
    letter.attempts,
    distance(letter.deadAtMs, nowMs),
    html`<div class="buttons">${view.showsPayloads && bodyButton(letter.id)}${letterButtons(view, letter, nowMs, 'quiet')}</div>`,
  ];
  const head = [
    'Key',
    ...(isMixed ? ['Subscription', 'Reason'] : []),
    ...(hasStreams ? ['Stream'] : []),
    'Last error',
    numberColumn('Attempts'),
    'Failed',
    '',
  ];
  const orders = ordersBySubscription(
    rows.map(({ state, outOfOrder }) => (state === 'dead' ? outOfOrder : undefined)),
  );
  // The warning about message order suggests a replay from the first listed dead letter. That could
  // miss dead letters on other pages, so a list with several pages gets no replay command.
  const isWhole = next === undefined && !query.has('after');
  return html`${orderWarning(...(isWhole ? orders : orders.map(() => ({}))))}${table(
    head,
    rows.map((letter) => ({ id: `letter-${letter.id}`, cells: cellsOf(letter) })),
  )}${pager(path, query, next)}`;
}
