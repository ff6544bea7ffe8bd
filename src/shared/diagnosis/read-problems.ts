import type { Cause, Problem, ProblemGroup, WaitState } from '../core/diagnosis.ts';
import { dedupIdOf } from '../dead-letters/record.ts';
import type { ConsumerStream, DelayRow, EntryRow, LimitedRows } from '../store/inspection.ts';
import { diagnose, graceMs } from './decide.ts';
import type { DelayFacts } from './facts.ts';
import { readHead, unlessUnreadable } from './read-head.ts';
import { readOverdueRetries, readRequestedRetries } from './read-overdue.ts';
import { streamsWithParked } from './read-parked.ts';
import { beginReading, type Reading } from './reading.ts';
import type { ReadResult, Sources } from './sources.ts';
import { titles } from './titles.ts';

export type ProblemsReport = ReadResult & {
  /** The most urgent first. Dead letters are not among them, unless one holds up a stream. */
  readonly groups: readonly ProblemGroup[];
  /** Where a problem may have been missed. */
  readonly notChecked: readonly { readonly what: string; readonly why: string }[];
};

/**
 * How far to look: the rows of each list, the reads after which no more streams are diagnosed, and
 * the tasks checked at each of six due times.
 */
type Depth = { readonly rows: number; readonly reads: number; readonly tasks: number };

/** For a page that refreshes. */
export const quick: Depth = { rows: 10, reads: 130, tasks: 1 };
/** For a command that runs once. */
export const thorough: Depth = { rows: 100, reads: 5_000, tasks: 10 };

/** `cut`: the causes and states of which there are more than were read. */
type Found = {
  readonly problems: readonly Problem[];
  readonly cut: readonly (Cause | WaitState)[];
};

/**
 * Finds and diagnoses what needs an operator: about 15 reads while nothing does.
 * @throws STORE_UNAVAILABLE
 */
export async function readProblems(
  sources: Sources,
  depth: Depth = quick,
): Promise<ProblemsReport> {
  const reading = beginReading(sources);
  const { queries, notChecked } = reading;
  const blocked = await queries.blocked(depth.rows);
  const [runs, outbox, delays] = await Promise.all([
    readRuns(reading, depth),
    readOutbox(reading, depth),
    readDelays(reading, depth),
  ]);
  const streams = await readStreams(reading, depth, blocked, runs.streams);
  const found = [streams, runs, outbox, delays];
  const summary = reading.summary();
  if (summary.lacksIndex)
    notChecked.set('some lists', 'an index is missing or still being built; doctor names it');
  if (sources.redis)
    notChecked.set(
      'failing and hung messages without a stream',
      'their dedup records are in Redis, which cannot be listed',
    );
  return {
    groups: grouped(
      found.flatMap(({ problems }) => problems),
      new Set(found.flatMap(({ cut }) => cut)),
      depth.rows,
    ),
    notChecked: [...notChecked].map(([what, why]) => ({ what, why })),
    ...summary,
  };
}

function grouped(
  problems: readonly Problem[],
  cut: ReadonlySet<string>,
  limit: number,
): readonly ProblemGroup[] {
  const byCause = Map.groupBy(
    problems
      .filter(isProblem)
      .sort((a, b) => (a.diagnosis.sinceMs ?? 0) - (b.diagnosis.sinceMs ?? 0)),
    ({ diagnosis }) => diagnosis.cause,
  );
  return (Object.keys(titles) as Cause[]).flatMap((cause) => {
    const all = byCause.get(cause);
    if (!all?.[0]) return [];
    return [
      {
        cause,
        problems: all.slice(0, limit),
        isMore: all.length > limit || cut.has(cause) || cut.has(all[0].diagnosis.state),
      },
    ];
  });
}

const isProblem = ({ diagnosis }: Problem): boolean => diagnosis.level === 'problem';

/**
 * Diagnoses the blocked streams, then those with a failing or long run, then those with parked
 * messages, until the reads are used up.
 */
async function readStreams(
  reading: Reading,
  depth: Depth,
  blocked: LimitedRows<ConsumerStream>,
  running: readonly ConsumerStream[],
): Promise<Found> {
  const seen = new Set<string>();
  const problems: Problem[] = [];
  const readsLeft = () => depth.reads - reading.summary().reads;
  const diagnoseOne = async ({ consumer, stream }: ConsumerStream) => {
    const head = await readHead(reading, { consumer, stream }).catch(unlessUnreadable);
    if (head)
      problems.push({
        consumer,
        stream,
        ...(head.key !== undefined && { key: head.key }),
        diagnosis: diagnose(head),
      });
    else reading.notChecked.set('some streams', 'a later version wrote their cursors');
  };
  /** @returns whether all were diagnosed */
  const diagnoseAll = async (candidates: readonly ConsumerStream[]): Promise<boolean> => {
    const left = candidates.filter(({ consumer, stream }) => {
      const name = JSON.stringify([consumer, stream]);
      return !seen.has(name) && seen.add(name);
    });
    while (left.length > 0 && readsLeft() > 0)
      await Promise.all(left.splice(0, Math.min(Math.ceil(readsLeft() / 8), 20)).map(diagnoseOne));
    return left.length === 0;
  };
  const areBlockedWhole = (await diagnoseAll(blocked.rows)) && !blocked.isMore;
  const areRunningWhole = await diagnoseAll(running);
  // Finding a stream takes about a third of the reads that diagnosing it does.
  const parked = await streamsWithParked(reading.queries, Math.floor(readsLeft() / 3));
  const isWhole = (await diagnoseAll(parked.rows)) && !parked.isMore && areRunningWhole;
  if (!isWhole)
    reading.notChecked.set(
      'more streams with parked or failing messages',
      'there are too many to check them all',
    );
  const unblocked = problems.flatMap(({ diagnosis }) =>
    isWhole || diagnosis.state === 'blocked' ? [] : [diagnosis.cause],
  );
  return { problems, cut: [...(areBlockedWhole ? [] : (['blocked'] as const)), ...unblocked] };
}

/** Failing and long runs. One in a stream is left to the diagnosis of that stream. */
async function readRuns(
  reading: Reading,
  { rows }: Depth,
): Promise<Found & { readonly streams: readonly ConsumerStream[] }> {
  const { queries } = reading;
  const [retrying, long] = await Promise.all([queries.retryingRuns(rows), queries.longRuns(rows)]);
  const all = [...retrying.rows, ...long.rows.map(({ record }) => record)];
  const idOf = ({ consumer, key }: (typeof all)[number]) => dedupIdOf({ consumer, key });
  const single = new Map(
    all.filter(({ stream }) => stream === undefined).map((row) => [idOf(row), row]),
  );
  const records = await reading.records([...single.keys()]);
  const problems = [...single.values()].flatMap(({ consumer, key }, index): Problem[] => {
    const run = records[index];
    const diagnosis = run && diagnose({ of: 'message', run, nowMs: run.nowMs });
    return diagnosis && diagnosis.state !== 'dead' ? [{ consumer, key, diagnosis }] : [];
  });
  const overdue = await readOverdueRetries(reading, rows);
  if (overdue.isMore)
    reading.notChecked.set('more stored retries', 'there are too many to check them all');
  const requested = await readRequestedRetries(reading, Math.ceil(rows / 2));
  const isNew = ({ consumer, key }: Problem) =>
    !problems.some((one) => one.consumer === consumer && one.key === key);
  // A truncated list of failures is already reported as incomplete.
  const isKnownCut = retrying.isMore && retrying.rows.some(({ failure }) => failure);
  const whyHidden =
    retrying.isPartial && !isKnownCut && (await whyFailuresMayHide(reading, 3 * rows));
  if (whyHidden) reading.notChecked.set('some failing messages', whyHidden);
  if (long.isMore)
    reading.notChecked.set('more long-running handlers', `only ${rows} were checked`);
  return {
    problems: [
      ...problems,
      ...[
        ...overdue.rows.map(({ consumer, key, diagnosis }) => ({ consumer, key, diagnosis })),
        ...requested.rows,
      ].filter(isNew),
    ],
    cut: [
      ...(requested.isMore ? (['retry-requested'] as const) : []),
      ...(retrying.isMore || overdue.rows.length === rows ? (['retrying'] as const) : []),
      ...(long.isMore ? (['hung'] as const) : []),
    ],
    streams: all.flatMap(({ consumer, stream }) =>
      stream === undefined ? [] : [{ consumer, stream }],
    ),
  };
}

/**
 * Only unindexed failures share their reads with dead letters: those of version 0.2.0, which does
 * not register, or all while the index is missing.
 */
async function whyFailuresMayHide(
  { queries, sources }: Reading,
  mostConsumers: number,
): Promise<string | undefined> {
  if (queries.summary().lacksIndex)
    return 'an index is missing, and without it dead letters and older failures can hide them';
  const hidden = 'dead letters and older failures can hide those of version 0.2.0';
  const consumers = await queries.recordConsumers(mostConsumers + 1);
  for (const consumer of consumers)
    if (!(await sources.topicsOf?.(consumer))?.length)
      return `${hidden}, and a consumer is not registered, so it may run that version`;
  return consumers.length > mostConsumers
    ? `${hidden}, and the versions of only ${mostConsumers} consumers were checked`
    : undefined;
}

/** A relay postpones an entry that it cannot publish by at most five minutes. */
const longestRelayBackOffMs = 600_000;

async function readOutbox({ queries }: Reading, { rows }: Depth): Promise<Found> {
  const [pending, dead] = await Promise.all([
    queries.dueEntries(queries.nowMs() + longestRelayBackOffMs, rows),
    queries.deadEntries(rows),
  ]);
  const problemOf = (entry: EntryRow): Problem => {
    const { key, topic } = entry;
    return { key, topic, diagnosis: diagnose({ of: 'message', entry, nowMs: queries.nowMs() }) };
  };
  const late = pending.rows.map(problemOf);
  return {
    problems: [...late, ...dead.rows.map(problemOf)],
    cut: [
      ...(pending.isMore && late.every(isProblem) ? (['unpublished'] as const) : []),
      ...(dead.isMore ? (['refused-by-topic'] as const) : []),
    ],
  };
}

async function readDelays(reading: Reading, { rows, tasks: size }: Depth): Promise<Found> {
  const { queries, sources, stateOf } = reading;
  const nowMs = queries.nowMs();
  const first = await queries.pendingDelays(rows);
  const queues = [
    ...new Set([...(sources.queues?.names ?? []), ...first.rows.map(({ queue }) => queue)]),
  ];
  const states = await Promise.all(
    queues.map(async (queue) => ({ queue, state: await stateOf(queue) })),
  );
  const stopped = states.flatMap(({ queue, state }) =>
    state ? [{ queue, diagnosis: diagnose({ of: 'queue', queue, state, nowMs }) }] : [],
  );
  if (!sources.queues && first.rows.length > 0)
    reading.notChecked.set('queues of delayed messages', 'Cloud Tasks is not configured');

  const sample =
    first.rows.length > 0 &&
    (await reading.ofTasks('tasks of delayed messages', () =>
      sources.queues?.tasks?.sample(nowMs, size),
    ));
  if (sample) reading.countReads(6 * size + sample.missing.length + sample.tooNew);
  if (sample && sample.tooNew > 0 && sample.missing.length === 0)
    reading.notChecked.set(
      'tasks of new delayed messages',
      'some have no task, but are less than a minute old and may still get one. Check again in a minute: their queue may have been purged',
    );
  const problemOf = (
    { key, id, target }: Pick<DelayRow, 'key' | 'id' | 'target'>,
    delay: DelayFacts,
  ) => ({
    key: key || id,
    topic: target,
    diagnosis: diagnose({ of: 'message', delay, nowMs }),
  });
  const due = await Promise.all(
    first.rows
      .filter(({ dueAtMs }) => dueAtMs <= nowMs)
      .map(async (row) => problemOf(row, await reading.withQueue(row))),
  );
  const purged = await Promise.all(
    (sample ? sample.missing : [])
      .filter(({ record }) => !due.some(({ diagnosis }) => diagnosis.delay?.id === record.id))
      .map(async ({ record, writtenAtMs }) =>
        problemOf(record, {
          ...record,
          writtenAtMs,
          isTaskMissing: true,
          queueState: await stateOf(record.queue),
        }),
      ),
  );
  const isCut = first.isMore && (first.rows.at(-1)?.dueAtMs ?? nowMs) <= nowMs - graceMs;
  return {
    // A stopped queue is reported once, and not with each of its messages.
    problems: [
      ...stopped,
      ...[...due, ...purged].filter(({ diagnosis }) => diagnosis.cause !== 'queue-stopped'),
    ],
    cut: [
      ...(isCut ? (['overdue', 'release-failed'] as const) : []),
      ...(first.isMore || first.rows.length > due.length + purged.length
        ? (['queue-purged'] as const)
        : []),
    ],
  };
}
