import { reasonSentence } from '../../operator/dead-letters/explanations.ts';
import type { DeadLetterGroups } from '../../operator/dead-letters/groups.ts';
import { type DeadLetterGroup, lettersIn } from '../../shared/failures/dead-letters/causes.ts';
import {
  decodeGroup,
  encodeGroup,
  shortIdOf,
} from '../../shared/failures/dead-letters/group-key.ts';
import { readTopicChecks } from '../reads/dead-letter-topics.ts';
import { errorAdvice } from '../view/failure.ts';
import { type Html, html, link } from '../view/html.ts';
import { orderWarning } from '../view/order.ts';
import {
  countCell,
  distance,
  empty,
  form,
  grouped,
  linkTo,
  named,
  pager,
  plural,
  shortCount,
} from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';
import { groupButtons, mostCausesShown, otherCauses } from './letters-batch.ts';
import { importStatus, topicNotices, topicSection } from './letters-import.ts';
import { reloading } from './letters-jobs.ts';
import { allGroups, causeOfGroup, heading, path, reasonBadge, sourceOf } from './letters-parts.ts';

/** The totals and groups of dead letters, for all subscriptions or for one subscription. */
export async function overviewPage(view: View, query: URLSearchParams): Promise<Html> {
  const [subscription, after] = [query.get('subscription') || undefined, query.get('after')];
  const importing = importStatus(view, query.get('import') ?? '');
  const { registry } = await view.read('registered');
  const [found, checks] = await Promise.all([
    view.read('deadLetterGroups', subscription, after === null ? undefined : decodeGroup(after)),
    // During an import, do not check the dead-letter topics for messages. A check pulls dead
    // letters and holds them briefly, so the import would receive them too late.
    importing?.isRunning ? [] : readTopicChecks(view, registry),
  ]);
  const { total, retrying, groups, next, isMore } = found;
  const listOf = (state: string) => link(path, { state, subscription });
  const isAllChecked = checks.every(({ kind }) => kind === 'none') && !importing?.isRunning;
  const none = `No dead letters${isAllChecked ? '' : ' in the database'}${subscription === undefined ? '' : ' for this subscription'}.`;
  return html`
${subscription === undefined ? heading('Dead letters') : heading(html`Dead letters of ${named(subscription)}`, allGroups)}
${importing?.isRunning && reloading}
<article id="groups" data-live>
${importing?.status}
${topicNotices(view, checks)}
<ul class="tiles panel">
<li>Dead letters ${countCell(total, { href: listOf('dead'), tone: 'bad' })}</li>
<li>Retrying ${countCell(retrying, { href: listOf('retrying'), tone: 'wait' })}</li>
<li>Groups${(isMore || after !== null) && ' on this page'} ${countCell({ count: groups.length, isMore: false })}</li>
</ul>
${letterCards(view, found)}
${total.count === 0 && empty(none)}
${pager(path, query, next && encodeGroup(next))}
${isMore && !next && html`<p class="cut">Some dead letters are in none of these groups. <a href="${listOf('dead')}">List all</a></p>`}
</article>
<form class="line"><label>Key <input name="key" type="search" required></label><button>Find dead letters</button></form>
${topicSection(view, checks, subscription)}`;
}

/**
 * Splits a group of dead letters by cause. Runs only on a click, because a large group needs too
 * many database reads for a page that refreshes itself.
 */
export const showCauses: Action = async (view, fields) => {
  const group = decodeGroup(fields.get('group') ?? '');
  const search = await view.operator.deadLetters.search();
  const startedAtMs = await search.fetchNowMs();
  const { rows } = await search.causes({ group });
  const about = { ...group, letters: lettersIn(rows) };
  if (search.summary().lacksIndex)
    return { kind: 'refused', text: 'A database index is missing.', about };
  const times = { nowMs: search.nowMs(), startedAtMs };
  const text = html`
<h1>${plural(about.letters, 'dead letter')} with ${plural(rows.length, 'cause')}</h1>
${rows.slice(0, mostCausesShown).map((one) => card(view, one, { ...times, groups: rows }))}${otherCauses(rows)}`;
  return { kind: 'done', isPage: true, text, about };
};

const splitButton = (group: string): Html =>
  form({ action: 'letters.causes', label: 'Split by cause', fields: { group } }, 'quiet');

function unsplit({ id, count, failure, detail }: DeadLetterGroup): Html {
  const why = count.isMore
    ? 'Too many to compare here, so their causes may differ.'
    : 'Their causes may differ. Each refresh compares more of them.';
  return html`<div class="buttons"><b>${why}</b>${splitButton(id)}</div>${(failure || detail !== '') && html`<small>The latest one:</small>`}`;
}

/**
 * Dead letters are grouped by subscription, consumer, reason and error type, and then split by
 * cause. At most this many causes of one group are shown, so that they do not crowd out others.
 */
const mostCausesOfKey = 10;

/**
 * Renders a card for each of the most frequent causes in each group of dead letters, then a summary
 * line for each group that has more causes.
 */
export function letterCards(view: View, found: DeadLetterGroups): Html {
  const keys = [...Map.groupBy(found.groups, ({ id }) => id).values()];
  const shown = new Set(keys.flatMap((causes) => causes.slice(0, mostCausesOfKey)));
  const further = keys.map((causes) => {
    const rest = causes.slice(mostCausesOfKey);
    const [group] = rest;
    if (!group) return undefined;
    const untilOrderMs = Math.max(...causes.map(({ latestOrderMs }) => latestOrderMs));
    const all = { group, cause: undefined, untilMs: found.startedAtMs, untilOrderMs };
    return html`
<div class="offer" id="causes-${shortIdOf({ ...group, cause: undefined })}"><span>${sourceOf(group)} ${reasonBadge(group.reason)} <b>${plural(lettersIn(causes), 'dead letter')} with ${grouped(causes.length)} different causes.</b> The ${mostCausesOfKey} largest are shown above.</span>
${groupButtons(view, all, splitButton(group.id))}</div>`;
  });
  return html`${found.groups.filter((group) => shown.has(group)).map((group) => card(view, group, found))}${further}`;
}

function card(
  view: View,
  group: DeadLetterGroup,
  { groups, nowMs, startedAtMs }: Pick<DeadLetterGroups, 'groups' | 'nowMs' | 'startedAtMs'>,
): Html {
  const { id, cause, count, reason, consumer, subscription, oldestAtMs, latestAtMs } = group;
  // If the group has only this cause, link to the whole group, whose list needs no search by cause.
  const isOnlyCause = !groups.some((other) => other.id === id && other !== group);
  const list = isOnlyCause ? { group: id } : { group: id, cause, after: group.firstPage };
  return html`
<section class="why dead group" id="group-${shortIdOf(group)}">
<a class="size" href="${link(path, list)}">${shortCount(count)}</a>
<div>
<h2>${sourceOf(group)} ${reasonBadge(reason)}</h2>
${cause === undefined && unsplit(group)}${causeOfGroup(group)}
<div>${reasonSentence(reason)}</div>${errorAdvice(group.failure)}${orderWarning(group.outOfOrder)}
<small>Latest ${distance(latestAtMs, nowMs)}${count.count > 1 && html`, oldest ${distance(oldestAtMs, nowMs)}`}${consumer !== subscription && consumer !== '' && html` · consumer ${named(consumer)}`}${group.isImported && ' · imported'} · ${linkTo(path, list, 'Show messages')}</small>
</div>
${groupButtons(view, { group, cause, untilMs: startedAtMs, untilOrderMs: group.latestOrderMs })}
</section>`;
}
