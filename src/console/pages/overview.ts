import type { TopicCheck } from '../../operator/dead-letters/topics.ts';
import {
  type CauseGroup,
  groupProblems,
  isGroupCut,
} from '../../operator/diagnosis/decide-groups.ts';
import type { UnownedWork } from '../../operator/diagnosis/decide-unowned.ts';
import { describeBacklog } from '../../operator/diagnosis/describe-backlog.ts';
import { describeUnowned } from '../../operator/diagnosis/describe-unowned.ts';
import type { ProblemsReport } from '../../operator/diagnosis/read-problems.ts';
import { titles } from '../../operator/diagnosis/titles.ts';
import type { Overview } from '../../operator/overview/overview.ts';
import { stoppedText } from '../../operator/subscriptions/decide-pulls.ts';
import { cancelReplayWords, deservesWarning } from '../../operator/subscriptions/decide-replay.ts';
import {
  needsWorker,
  pullsOf,
  retiredText,
  type Standing,
} from '../../operator/subscriptions/standing.ts';
import type { Cause } from '../../shared/core/diagnosis.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import { depthFor, readCauseLists } from '../reads/cause-lists.ts';
import { readTopicChecks } from '../reads/dead-letter-topics.ts';
import { type Panel, panelsOf } from '../reads/decide-problems.ts';
import { printedCommand } from '../view/command.ts';
import { toneOf } from '../view/diagnosis.ts';
import { type Html, html } from '../view/html.ts';
import {
  count,
  distance,
  lengthOf,
  linkTo,
  named,
  plural,
  prose,
  shortCount,
} from '../view/parts.ts';
import { problemTable } from '../view/problems.ts';
import { stateBadge } from '../view/states.ts';
import type { Page, Section } from '../view/view.ts';
import { letterCards } from './letters-overview.ts';
import { causeCard } from './overview-groups.ts';
import { pauseActions } from './pause-actions.ts';
import { subscriptionTable } from './subscriptions.ts';

/** A problem that needs attention, with its line in the summary and its panel. */
type Finding = {
  readonly id: string;
  readonly title: string;
  readonly amount: string;
  readonly tone?: string;
  readonly panel: Html;
};
type NotChecked = ProblemsReport['notChecked'];

/** A page may make 300 database reads. This limit leaves a reserve, as some reads are estimated. */
const pageReads = 285;

const page: Page = async (view, query) => {
  const { registry, whyUnread } = await view.read('registered');
  const badges = await view.read('badges');
  const [overview, problems, topics, unowned, standing] = await Promise.all([
    view.read('subscriptions', query.get('after') ?? undefined),
    view.read('problems', depthFor(badges)),
    readTopicChecks(view, registry),
    view.read('unowned'),
    view.read('standing'),
  ]);
  const listed = await readCauseLists(
    view,
    badges,
    [registry, overview, problems, unowned, standing, badges].reduce(
      (left, { reads }) => left - reads,
      pageReads - topics.length,
    ),
  );
  const grouped = groupProblems({
    problems: problems.groups.flatMap((group) => group.problems),
    blocked: listed.blocked?.streams,
    retrying: listed.retrying?.rows,
    registered: registry.subscriptions,
    nowMs: problems.nowMs,
  });
  const cardOf = (group: CauseGroup) =>
    causeCard(view, group, isGroupCut(group, problems.groups, listed.retrying), listed, overview);
  const findings = [
    stoppedServices(registry, standing, overview.nowMs),
    pausedSubscriptions(standing),
    replayedSubscriptions(standing),
    unownedWork(unowned.work),
    ...panelsOf(problems.groups, grouped, badges).map((panel) =>
      findingOf(panel, panel.groups.map(cardOf), problems.nowMs),
    ),
    deadLetters(overview, topics, listed.letters && letterCards(view, listed.letters)),
  ].filter((finding) => finding !== undefined);
  const notChecked = [
    ...problems.notChecked,
    ...unowned.notChecked,
    ...gapsOf(registry, whyUnread, overview, topics),
  ];
  const { database, emulators } = view.runtime.config;
  const gaps = [
    ...notChecked.map(({ what, why }) => html`<li><b>${what}</b>: ${why}</li>`),
    view.emulator && database === 'firestore' && servicesOnPostgres,
    !standing.pulls && backlogGap(emulators.pubsub !== undefined),
  ].filter(Boolean);
  const panels = findings.map(
    ({ id, title, amount, tone = 'bad', panel }) =>
      html`<section class="why ${tone}" id="${id}"><p><b>${title}</b> <span class="badge ${tone}">${amount}</span></p>${panel}</section>`,
  );
  return html`
<h1>Overview</h1>
<div id="now" data-live>
${summary(findings, notChecked)}
${problems.backlogs.map((one) => html`<p class="hint">${describeBacklog(one, lengthOf(problems.nowMs - one.sinceMs))}</p>`)}
${findings.length > 0 && html`<h2>Needs attention</h2>${panels}<h2>Subscriptions</h2>`}
${subscriptionTable(view, overview, { groups: problems.groups, blocked: listed.blocked?.streams ?? [] }, standing, query)}
${retiredServices(standing, overview.nowMs)}
<section id="not-checked">${gaps.length > 0 && html`<h2>Not checked</h2><ul class="hint">${gaps}</ul>`}</section>
</div>`;
};

const backlogGap = (isEmulator: boolean): Html =>
  html`<li><b>the backlog in Pub/Sub</b>: a message appears here only once it is stored or delivered; ${isEmulator ? 'only the toolkit’s emulator reports undelivered messages, and not in production mode' : 'see Cloud Monitoring for undelivered messages'}</li>`;

const servicesOnPostgres = html`<li><b>services on Postgres</b>: this console reads Firestore; to see them, run <code>npx pubsub-toolkit console</code> with <code>STORE=postgres</code> and <code>DATABASE_URL</code></li>`;

function summary(findings: readonly Finding[], notChecked: NotChecked): Html {
  const gaps =
    notChecked.length > 0 &&
    html`<a href="#not-checked">${plural(notChecked.length, 'check')} could not be made.</a>`;
  if (findings.length === 0)
    return html`<section class="why ${gaps ? 'wait' : 'good'}" id="summary"><p>No problems found in what was checked. ${gaps}</p></section>`;
  const links = findings.map(
    ({ id, title, amount, tone }) =>
      html`<a href="#${id}">${stateBadge(tone !== 'wait' ? 'blocked' : id === 'pauses' ? 'paused' : 'retrying', { label: `${title}: ${amount}` })}</a>`,
  );
  return html`<p class="line" id="summary">${links}${gaps}</p>`;
}

/** For each cause, the page that lists all problems with that cause. */
const lists: Partial<Record<Cause, Parameters<typeof linkTo>[1] & { readonly path: string }>> = {
  'attempts-exhausted': { path: 'streams', list: 'blocked' },
  'new-epoch': { path: 'streams', list: 'blocked' },
  diverted: { path: 'streams', list: 'blocked' },
  'handler-hung': { path: 'once', list: 'running' },
  'process-died': { path: 'once', list: 'running' },
  'handler-failed': { path: 'once' },
  'retry-requested': { path: 'once' },
  unpublished: { path: 'outbox' },
  'refused-by-topic': { path: 'outbox', list: 'dead' },
  'release-failed': { path: 'delayed' },
  'queue-purged': { path: 'delayed' },
  overdue: { path: 'delayed' },
};

function findingOf(
  { cause, problems, groups, others, isMore, title, total }: Panel,
  cards: readonly Html[],
  nowMs: number,
): Finding {
  const shown = groups.reduce((sum, { count }) => sum + count, others.length);
  const isCut = isMore && (!total || total.isMore || shown < total.count);
  const cut = `Showing the first ${shown}${total ? '' : '; there may be more'}`;
  const { path, ...query } = lists[cause] ?? { path: 'streams' };
  const advice = [...new Set(problems.map(({ diagnosis }) => diagnosis.advice))];
  const panel = html`${cards.length === 0 && advice.length === 1 && html`<span class="hint">${advice.map(prose)}</span>`}
${cards}${others.length > 0 && problemTable(others, nowMs)}${isCut && html`<p class="cut">${cut}. ${linkTo(path, query, 'Open the full list')}</p>`}`;
  const tone = problems[0] ? toneOf(problems[0].diagnosis) : 'bad';
  return {
    id: cause,
    tone,
    title,
    amount: total ? shortCount(total) : `first ${shown}`,
    panel,
  };
}

/** A finding whose panel is a list; none if the list is empty. */
function listFinding(about: Omit<Finding, 'amount' | 'panel'>, items: Html[], above?: Html) {
  if (items.length === 0) return undefined;
  return { ...about, amount: String(items.length), panel: html`${above}<ul>${items}</ul>` };
}

function stoppedServices(
  { subscriptions }: Registry,
  standing: Standing,
  nowMs: number,
): Finding | undefined {
  const down = subscriptions.filter((one) => needsWorker(standing, one));
  const items = down.map((one) => {
    const pulls = pullsOf(standing, one);
    return html`<li>${named(one.name || one.consumer)}, last seen ${distance(one.lastSeenAtMs, nowMs)}${pulls?.isStopped && `: ${stoppedText(pulls)}`}</li>`;
  });
  const hint = html`<span class="hint">Their services have stopped or cannot reach the database, so their messages wait in Pub/Sub.</span>
`;
  return listFinding({ id: 'services', title: 'Subscriptions without a service' }, items, hint);
}

function pausedSubscriptions({ pauses }: Standing): Finding | undefined {
  const items = pauses.map(
    ({ subscription, summary, advice }) =>
      html`<li>${named(subscription)}: ${prose(summary)}. <span class="hint">${prose(advice.join(' '))}</span></li>`,
  );
  const tone = pauses.some(({ level }) => level === 'error') ? 'bad' : 'wait';
  return listFinding({ id: 'pauses', title: 'Paused subscriptions', tone }, items);
}

function replayedSubscriptions(standing: Standing): Finding | undefined {
  const replays = standing.replays.filter(deservesWarning);
  const items = replays.map(
    ({ subscription, state, summary, advice }) =>
      html`<li>${named(subscription)}: ${prose(summary)}. <span class="hint">${prose(advice.join(' '))}</span>${state === 'running' && html`<br><code>pubsub-toolkit ${cancelReplayWords(subscription)}</code>`}</li>`,
  );
  return listFinding({ id: 'replays', title: 'Replays', tone: 'wait' }, items);
}

function retiredServices({ retired }: Standing, nowMs: number): Html | false {
  const items = retired
    .filter(({ isRemovable }) => isRemovable)
    .map(
      (one) =>
        html`<li>${named(one.name)}, last seen ${distance(one.lastSeenAtMs, nowMs)}: ${retiredText(one)}. To remove its registration and its data: ${printedCommand('consumer remove', one.consumer)}</li>`,
    );
  return (
    items.length > 0 &&
    html`<section id="retired"><h2>Retired services</h2><ul class="hint">${items}</ul></section>`
  );
}

function unownedWork(work: readonly UnownedWork[]): Finding | undefined {
  const items = work
    .map(describeUnowned)
    .map(
      ({ summary, advice, command }) =>
        html`<li>${summary} <span class="hint">${advice}</span>${command && html`<br><code>${command}</code>`}</li>`,
    );
  return listFinding({ id: 'unowned', title: 'Work without a subscription' }, items);
}

function deadLetters(
  { totals: { deadLetters: stored = { count: 0, isMore: false } } }: Overview,
  topics: readonly TopicCheck[],
  cards: Html | undefined,
): Finding | undefined {
  const waiting = topics.filter((topic) => topic.kind === 'waiting');
  if (stored.count === 0 && waiting.length === 0) return undefined;
  const onTopics = waiting.map(
    ({ subscription, atLeast }) =>
      html` Subscription ${named(subscription)} holds at least ${plural(atLeast, 'dead letter')} to import.`,
  );
  const panel = html`<span class="hint">${stored.count > 0 && `Stored: ${count(stored)}.`}${onTopics} They are not retried automatically.
${linkTo('dead-letters', {}, 'Retry or discard them')}</span>${cards}`;
  // The dead letters on a topic get no number, because Pub/Sub does not report the backlog's size.
  const amount = [stored.count > 0 && shortCount(stored), waiting.length > 0 && 'some on a topic'];
  return {
    id: 'dead',
    title: titles['dead-letter'],
    amount: amount.filter(Boolean).join(', and '),
    panel,
  };
}

function gapsOf(
  registry: Registry,
  whyUnread: string | undefined,
  { totals, rows }: Overview,
  topics: readonly TopicCheck[],
): NotChecked {
  const isUnregistered =
    registry.subscriptions.length === 0 || rows.some(({ registered }) => !registered);
  const which =
    registry.subscriptions.length === 0
      ? 'no subscription is registered'
      : 'some consumers are not registered';
  return [
    isUnregistered && {
      what: 'whether services are running',
      why: whyUnread ?? which,
    },
    (registry.isMore || registry.unreadable > 0) && {
      what: 'some services',
      why: 'their registrations were not read; pubsub-toolkit status reads more',
    },
    totals.deadLetters === undefined && {
      what: 'stored dead letters',
      why: 'their index is missing or still being built',
    },
    ...topics.map(
      (topic) =>
        topic.kind === 'not-checked' && {
          what: `dead letters on ${topic.subscription || 'topics'}`,
          why: topic.why,
        },
    ),
  ].filter((gap) => gap !== false);
}

export const overview: Section = { path: '', title: 'Overview', page, actions: pauseActions };
