import { describeBacklog } from '../operator/diagnosis/describe-backlog.ts';
import { toolkitCommand } from '../operator/diagnosis/toolkit-command.ts';
import { operatorOf } from '../operator/operator.ts';
import { isAny } from '../operator/overview/decide.ts';
import { type Pace, rateText, trendText } from '../operator/overview/decide-pace.ts';
import { oldestWithBlocked } from '../operator/overview/decide-wait.ts';
import type { Counts, Overview, OverviewRow } from '../operator/overview/overview.ts';
import type { Attention } from '../operator/reports/attention.ts';
import type { Pulls } from '../operator/subscriptions/decide-pulls.ts';
import { replayLabels } from '../operator/subscriptions/decide-replay.ts';
import { pullsOf, replayOf, retiredAs } from '../operator/subscriptions/standing.ts';
import type { Count } from '../shared/backends/store/inspection.ts';
import { textOf } from '../shared/core/errors.ts';
import { printable } from '../shared/core/printable.ts';
import { alignedLines } from './command-line/aligned-lines.ts';
import type { Context, Invocation } from './command-line/invocation.ts';
import { located } from './command-line/location.ts';
import { placeLine, whereOf } from './command-line/place.ts';
import { decideAttention } from './doctor/decide-attention.ts';
import { exitCodeOf, locatedResult, problemLines, summaryLines } from './doctor/lines.ts';
import { merged } from './doctor/results.ts';
import { withShell } from './doctor/with-shell.ts';
import { ageText } from './redrive/table.ts';

/** The most database reads to spend on one page of the list of subscriptions. */
const reads = 1_000;

/**
 * Prints each subscription with its counts, and then the problems.
 * @returns the exit code: 1 if there is a problem, 2 if the database does not know the consumer
 */
export function runStatus(
  call: Invocation<'status'>,
  { environment, report }: Context,
): Promise<number> {
  return withShell('statusCommand', call, environment, async (runtime, { location, ...shell }) => {
    const { config } = runtime;
    const operator = operatorOf(runtime);
    const reports = await operator.reports();
    const pubsubGaps = config.emulators.pubsub
      ? await runtime.pubsub().then(
          () => [],
          (error: unknown) => [{ what: 'Pub/Sub', why: textOf(error) }],
        )
      : [];
    const [attention, first] = await Promise.all([
      operator.attention({ hasPubsub: pubsubGaps.length === 0 }),
      reports.overview({ reads }),
    ]);
    const all = [...first.rows];
    for (let page: Overview = first; page.next !== undefined; all.push(...page.rows))
      page = await reports.overview({ reads, after: page.next });
    const rows = all
      .filter(
        ({ consumer }) =>
          (attention.only?.includes(consumer) ?? true) && !attention.unknown.includes(consumer),
      )
      .map((row) => ({ ...withBlocked(row, attention), ...onEmulator(row, attention) }));
    const outcome = locatedResult(
      merged([{ notChecked: pubsubGaps }, decideAttention(attention, shell)]),
      location,
    );
    const { nowMs } = first;
    const totals = { ...first.totals, blocked: lengthOf(attention.blocked) };
    const backlogs = attention.problems.backlogs.filter(
      ({ consumer }) => !consumer || (attention.only?.includes(consumer) ?? true),
    );
    const place = whereOf(config);
    report({ status: { place, nowMs, subscriptions: rows, totals, backlogs, ...outcome } }, [
      placeLine(place),
      '',
      ...tableLines(rows, attention.only ? undefined : totals, attention, nowMs),
      '',
      ...backlogs.map((one) => printable(describeBacklog(one, ageText(nowMs - one.sinceMs)))),
      ...problemLines(outcome, located(toolkitCommand('status'), location)),
      ...summaryLines(outcome, true, true),
    ]);
    return exitCodeOf(outcome);
  });
}

type BlockedCount = { readonly blocked: Count | undefined };
type OnEmulator = { readonly emulator?: Omit<Pulls, 'consumer' | 'name'> };
type StatusRow = OverviewRow & BlockedCount & OnEmulator;

function onEmulator(row: OverviewRow, { standing }: Attention): OnEmulator {
  const pulls = pullsOf(standing, row);
  if (!pulls) return {};
  const { backlog, openPulls, isStopped } = pulls;
  return { emulator: { backlog, openPulls, isStopped } };
}

const lengthOf = (streams: Attention['blocked']): Count | undefined =>
  streams && { count: streams.length, isMore: false };

function withBlocked(row: OverviewRow, { blocked }: Attention): StatusRow {
  const own = blocked?.filter(({ consumer }) => consumer === row.consumer);
  return { ...row, blocked: lengthOf(own), oldestAtMs: oldestWithBlocked(row, own ?? []) };
}

/** The headings of the count columns, by field name. */
const countTitles = {
  running: 'running',
  retrying: 'retrying',
  queued: 'of which queued',
  parked: 'parked',
  delayed: 'delayed',
  deadLetters: 'dead letters',
  blocked: 'blocked',
} as const;

/**
 * The notes below the table that explain which counts overlap, if any subscription has such counts.
 */
const overlapLines = (rows: readonly StatusRow[]): string[] => [
  ...(rows.some(({ queued }) => isAny(queued))
    ? ['A queued message waits behind an earlier message of its ordering key.']
    : []),
  ...(rows.some(({ retrying, parked }) => isAny(retrying) && isAny(parked))
    ? ['A retrying message of a stream is also counted as parked, so do not add the two.']
    : []),
];

/** Formats a count: `?` if it could not be read, and a trailing `+` if it is a lower bound. */
const countText = (counted: Count | undefined): string =>
  counted ? `${counted.count}${counted.isMore ? '+' : ''}` : '?';

function waitText(pace: Pace, nowMs: number): string {
  const trend = trendText(pace, nowMs, ageText);
  return pace.waitMs === undefined ? '-' : `${ageText(pace.waitMs)}${trend && ` (${trend})`}`;
}

function tableLines(
  rows: readonly StatusRow[],
  totals: (Counts & BlockedCount) | undefined,
  { standing }: Attention,
  nowMs: number,
): string[] {
  const { retired, pauses } = standing;
  const fields = (Object.keys(countTitles) as (keyof typeof countTitles)[]).filter(
    (field) => field !== 'queued' || rows.some(({ queued }) => isAny(queued)),
  );
  const countCells = (counts: Counts & BlockedCount) =>
    fields.map((field) => countText(counts[field]));
  const backlogCells = (cell: string) => (standing.pulls ? [cell] : []);
  const header = [
    'subscription',
    'topic',
    ...fields.map((field) => countTitles[field]),
    ...backlogCells('backlog'),
    'oldest',
    'rate',
    'wait',
    'last handled',
    'service last seen',
  ];
  const cellsOf = (row: StatusRow) => {
    const { name, registered, oldestAtMs, emulator, pace } = row;
    const handledAtMs = registered?.activity?.lastHandledAtMs;
    const pause = pauses.find((one) => one.consumer === row.consumer && one.subscription === name);
    const replay = replayOf(standing, row);
    const status =
      emulator?.isStopped && registered?.status === 'up' ? 'stopped' : registered?.status;
    const state = [
      registered && retiredAs(retired, registered) ? 'retired' : status,
      pause &&
        (pause.sinceMs === undefined
          ? 'a worker is paused'
          : `paused for ${ageText(nowMs - pause.sinceMs)}`),
      replay &&
        (replay.state === 'running'
          ? `replaying for ${ageText(nowMs - replay.sinceMs)}`
          : `${replayLabels[replay.state]} ${ageText(nowMs - replay.sinceMs)} ago`),
    ];
    return [
      printable(name),
      registered?.topic.split('/').at(-1) || '?',
      ...countCells(row),
      ...backlogCells(String(emulator?.backlog ?? '?')),
      oldestAtMs === undefined ? '-' : ageText(nowMs - oldestAtMs),
      ...(pace ? [rateText(pace), waitText(pace, nowMs)] : ['?', '?']),
      handledAtMs === undefined
        ? registered?.activity
          ? '-'
          : '?'
        : `${ageText(nowMs - handledAtMs)} ago`,
      registered
        ? `${ageText(nowMs - registered.lastSeenAtMs)} ago (${state.filter(Boolean).join(', ')})`
        : 'not registered',
    ];
  };
  const table = [
    header,
    ...rows.map(cellsOf),
    ...(totals ? [['total', '', ...countCells(totals)]] : []),
  ];
  return [...alignedLines(`ll${'r'.repeat(header.length - 3)}l`, table), ...overlapLines(rows)];
}
