import { importWarning } from '../../operator/dead-letters/explanations.ts';
import { mostExamples } from '../../operator/diagnosis/cause-groups.ts';
import { groupProblems, isGroupCut } from '../../operator/diagnosis/decide-groups.ts';
import { describeBacklog } from '../../operator/diagnosis/describe-backlog.ts';
import { describeUnowned } from '../../operator/diagnosis/describe-unowned.ts';
import type { Backlog } from '../../operator/diagnosis/read-backlogs.ts';
import { titles } from '../../operator/diagnosis/titles.ts';
import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import type { Attention } from '../../operator/reports/attention.ts';
import type { PauseVerdict } from '../../operator/subscriptions/decide-pause.ts';
import { stoppedText } from '../../operator/subscriptions/decide-pulls.ts';
import {
  cancelReplayWords,
  deservesWarning,
  type ReplayVerdict,
} from '../../operator/subscriptions/decide-replay.ts';
import { pullsOf, retiredAs, retiredText } from '../../operator/subscriptions/standing.ts';
import { formatInstant, type Problem, stateOfCause } from '../../shared/core/diagnosis.ts';
import { quoted } from '../../shared/core/quoted.ts';
import type { DeadLetterGroup } from '../../shared/failures/dead-letters/causes.ts';
import { lettersText } from '../dead-letters/lines.ts';
import { ageText } from '../redrive/table.ts';
import { commandsOf, inspectionOf, isRetriedLetter, type Shell } from './action-commands.ts';
import { withRetiredConsumers } from './decide-retired.ts';
import { detailsOf, subjectText, withoutErrorDetails } from './diagnosis-lines.ts';
import type { Checked, CheckResult, Finding } from './facts.ts';
import { findingOfGroup, findingOfLetters, withResumeAll } from './group-findings.ts';
import { merged, passed, skipped } from './results.ts';

/**
 * Turns the diagnoses of stuck messages, the dead letters and the stopped services into findings.
 * The diagnoses have already been made.
 */
export function decideAttention(attention: Attention, shell: Shell): Required<CheckResult> {
  const { only, unknown, isEmpty } = attention;
  const isAsked: IsAsked = ({ consumer }) => !only || !consumer || only.includes(consumer);
  const all = merged([
    servicesOf(attention, isAsked),
    { findings: attention.standing.pauses.filter(isAsked).map(findingOfPause) },
    ...attention.standing.replays.filter(isAsked).map(resultOfReplay),
    unownedOf(attention, isAsked),
    problemsOf(attention, isAsked, shell),
    lettersOf(attention, isAsked),
  ]);
  const outcome = { ...all, findings: withRetiredConsumers(all.findings, attention, shell) };
  if (!isEmpty && unknown.length === 0) return outcome;
  const absent = isEmpty
    ? [
        {
          what: 'messages',
          why: 'the database holds no toolkit data, and no service has registered; check the project and DATABASE_URL',
        },
      ]
    : unknown.map((name) => ({
        what: `consumer ${quoted(name)}`,
        why: 'it is not registered, and none of its data was found',
      }));
  return { ...outcome, notChecked: [...absent, ...outcome.notChecked], checked: [] };
}

type IsAsked = (subject: { readonly consumer?: string | undefined }) => boolean;

function servicesOf({ registry, standing, isEmpty }: Attention, isAsked: IsAsked): CheckResult {
  const parts = registry.subscriptions
    .filter(isAsked)
    .map(({ name, consumer, status, lastSeenAtMs, version, keys }): CheckResult => {
      const what = `service of ${quoted(name || consumer)}`;
      const seen = `last seen ${formatInstant(lastSeenAtMs)}`;
      const retired = retiredAs(standing.retired, { consumer, name });
      if (retired) {
        const removal = retired.isRemovable && {
          details: ['If the service is retired, remove its registration and its data.'],
          command: toolkitCommand('consumer remove', {}, consumer),
        };
        const why = `it was ${seen}, and ${retiredText(retired)}`;
        return { notChecked: [{ what, why, ...removal }] };
      }
      const hidden = {
        what: `failing messages of ${quoted(consumer)}`,
        why: 'its dedup records are not in the database',
      };
      const notChecked = keys === 'redis' || keys === 'custom' ? [hidden] : [];
      const pulls = pullsOf(standing, { consumer, name });
      const details = ['Start the service. If it is retired, delete its subscription.'];
      const stopped = { what, consumer, details, command: toolkitCommand('status') };
      // Stopping a worker is routine in development, so it is a finding only if messages wait.
      if (status !== 'down' && pulls?.isStopped)
        return pulls.backlog > 0
          ? { notChecked, findings: [{ level: 'error', ...stopped, why: stoppedText(pulls) }] }
          : { notChecked, checked: [{ what, found: `stopped: ${stoppedText(pulls)}` }] };
      const backlog = pulls?.backlog ? `, backlog ${pulls.backlog}` : '';
      const found = `${status === 'idle' ? 'idle, ' : ''}${seen}, version ${version}${backlog}`;
      if (status !== 'down') return { notChecked, checked: [{ what, found }] };
      const why = pulls?.isStopped
        ? `it was ${seen}, and ${stoppedText(pulls)}`
        : `it was ${seen}, so nothing pulls this subscription, or the service cannot reach the database`;
      return { notChecked, findings: [{ level: 'error', ...stopped, why }] };
    });
  const gaps = [
    registry.subscriptions.length === 0 &&
      !isEmpty &&
      'no subscriber has registered in this database',
    registry.unreadable > 0 &&
      `${registry.unreadable} registrations are invalid, or of a later version`,
    registry.isMore && 'more are registered than were read',
  ];
  return merged([
    ...parts,
    { notChecked: gaps.flatMap((why) => (why ? [{ what: 'services', why }] : [])) },
  ]);
}

function findingOfPause(pause: PauseVerdict): Finding {
  const { subscription, consumer, level, summary: why, advice: details } = pause;
  const command =
    pause.sinceMs === undefined
      ? toolkitCommand('status')
      : toolkitCommand('subscriptions resume', {}, subscription);
  return { level, what: `pause of ${quoted(subscription)}`, why, consumer, details, command };
}

/** Reports a replay. A replay needs no operator action, so it does not change the exit code. */
function resultOfReplay(replay: ReplayVerdict): CheckResult {
  const { subscription, consumer, state, summary, advice: details } = replay;
  const what = `replay of ${quoted(subscription)}`;
  if (!deservesWarning(replay)) return passed(what, summary);
  const command = toolkitCommand(state === 'running' ? cancelReplayWords(subscription) : 'status');
  return { notes: [{ level: 'warning', what, why: summary, consumer, details, command }] };
}

function unownedOf({ unowned }: Attention, isAsked: IsAsked): CheckResult {
  const findings = unowned?.work.filter(isAsked).map((work): Finding => {
    const { summary, advice, command = toolkitCommand('status') } = describeUnowned(work);
    const what = `stored work of ${quoted(work.subscription)}`;
    const { consumer } = work;
    return { level: 'error', what, why: summary, consumer, details: [advice], command };
  });
  return { findings: findings ?? [], notChecked: unowned?.notChecked ?? [] };
}

const [relay, delayed] = ['relay', 'delayed messages'];

/** What `doctor` prints about a kind of work that has no problem and no backlog. */
const soundTexts = {
  outbox: [relay, 'no outbox message is overdue'],
  streams: ['streams', 'none is blocked or stuck'],
  retries: ['handlers', 'none is failing or hung'],
  delays: [delayed, 'none is overdue'],
} as const;

/**
 * The title (`what`) of a problem's finding. Problems that have the same fix get the same title.
 */
function whatOf(problem: Problem): string {
  const { cause, state, queue } = problem.diagnosis;
  if (cause === 'queue-stopped') return `queue ${queue}`;
  if (cause === 'unpublished') return relay;
  if (cause === 'not-swept') return 'sweep';
  if (isRetriedLetter(problem.diagnosis)) return 'retries of dead letters';
  return state === 'delayed' ? delayed : subjectText(problem);
}

/** @param isCut there are more problems with this cause than were read */
function findingOf(first: Problem, all: readonly Problem[], isCut: boolean, shell: Shell): Finding {
  const what = whatOf(first);
  const { state, cause, summary } = first.diagnosis;
  const { command = inspectionOf(first), otherCommands } = commandsOf(first, shell);
  const subjects = [...new Set(all.map(subjectText))].filter((subject) => subject !== what);
  const named = [
    ...subjects.slice(0, mostExamples),
    ...(subjects.length > mostExamples
      ? [isCut ? 'more' : `${subjects.length - mostExamples} more`]
      : []),
  ];
  const details = [
    ...(named.length > 0 ? [`Affected: ${named.join(', ')}`] : []),
    ...detailsOf(first),
  ];
  const level = state === 'retrying' || cause === 'diverted' ? 'warning' : 'error';
  return { level, what, why: summary, command, otherCommands, details, ...first };
}

function problemsOf(attention: Attention, isAsked: IsAsked, shell: Shell): CheckResult {
  const { retrying, blocked, blockedSamples = [], registry } = attention;
  const { groups, backlogs, notChecked, nowMs } = attention.problems;
  const problems = groups
    .flatMap((group) => group.problems)
    .concat(blockedSamples)
    .filter(isAsked)
    .map((problem) => ({ ...problem, diagnosis: withoutErrorDetails(problem.diagnosis) }));
  const grouped = groupProblems({
    problems,
    blocked: blocked?.filter(isAsked),
    retrying: retrying?.rows.filter(isAsked),
    registered: registry.subscriptions,
    nowMs,
  });
  const alike = Map.groupBy(grouped.others, (problem) => {
    const what = whatOf(problem);
    return JSON.stringify([
      what,
      problem.diagnosis.cause,
      commandsOf(problem, shell).command,
      what === delayed || problem.consumer,
    ]);
  });
  const cut = groups
    .filter(({ isMore, cause }) => isMore && !(blocked && stateOfCause[cause] === 'blocked'))
    .map(({ cause }) => `more ${titles[cause].toLowerCase()}`);
  const isCut = ({ diagnosis }: Problem) =>
    groups.some(({ cause, isMore }) => isMore && cause === diagnosis.cause);
  const gaps = [
    ...notChecked,
    ...cut.map((what) => ({
      what,
      why: 'the list is truncated; fix the problems above, and run this again',
    })),
  ];
  const sound = (of: Backlog['of'], isOwn: (problem: Problem) => unknown): Checked[] => {
    const [what, found] = soundTexts[of];
    const late = backlogs.filter((one) => one.of === of && isAsked(one));
    if (late.length > 0)
      return late.map((one) => ({
        what,
        found: describeBacklog(one, ageText(nowMs - one.sinceMs)),
      }));
    if (problems.some(isOwn)) return [];
    return [{ what, found: gaps.length > 0 ? `${found}, as far as checked` : found }];
  };
  return {
    findings: withResumeAll([
      ...grouped.groups.map((group) =>
        findingOfGroup(group, isGroupCut(group, groups, retrying), shell),
      ),
      ...[...alike.values()].flatMap((all) =>
        all[0] ? [findingOf(all[0], all, isCut(all[0]), shell)] : [],
      ),
    ]),
    notChecked: gaps,
    checked: [
      ...sound('outbox', (one) => whatOf(one) === relay),
      ...(grouped.groups.some(({ cause }) => cause.kind === 'blocked')
        ? []
        : sound('streams', ({ stream }) => stream)),
      ...sound(
        'retries',
        ({ diagnosis: { state, failure } }) => failure || /retrying|hung/.test(state),
      ),
      ...sound('delays', ({ diagnosis }) => diagnosis.state === 'delayed'),
    ],
  };
}

const importOf = (subscription: string) => ({
  details: [`Import them, so that they can be listed, retried or discarded. ${importWarning}`],
  command: toolkitCommand('dead-letters import', { subscription }),
});

const unfinished = (count: DeadLetterGroup['count']) => ({
  what: `the retry of ${lettersText(count)}`,
  why: 'it was requested and has not finished. If this count does not fall, check that the service is running',
  command: toolkitCommand('dead-letters list', { retrying: true }),
});

function lettersOf({ letters, topics, problems }: Attention, isAsked: IsAsked): CheckResult {
  const findings = letters?.groups.filter(isAsked).map(findingOfLetters) ?? [];
  const more = {
    what: 'more dead letters',
    why: 'the list is truncated, or its index is missing',
    command: toolkitCommand('dead-letters list'),
  };
  const isOverdue = problems.groups.some((group) =>
    group.problems.some((one) => isAsked(one) && isRetriedLetter(one.diagnosis)),
  );
  const notChecked = [
    ...(letters?.isMore ? [more] : []),
    ...(letters?.retrying.count && !isOverdue ? [unfinished(letters.retrying)] : []),
  ];
  const isNone = letters && findings.length === 0 && notChecked.length === 0 && !isOverdue;
  const stored: CheckResult = {
    findings,
    notChecked,
    checked: isNone ? [{ what: 'dead letters', found: 'none is stored' }] : [],
  };
  const onTopics = topics.map((check): CheckResult => {
    const { subscription } = check;
    const what = `dead letters in ${subscription || 'topics'}`;
    if (check.kind === 'none') return passed(what, 'none waits to be imported');
    if (check.kind === 'not-checked') return skipped(what, check.why);
    const why = `at least ${lettersText(check.atLeast)} on the topic`;
    return { findings: [{ level: 'error', what, why, ...importOf(subscription) }] };
  });
  return merged([stored, ...onTopics]);
}
