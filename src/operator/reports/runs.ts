import type { ConsumerStream, Count, RetryingRow } from '../../shared/backends/store/inspection.ts';
import type { Problem } from '../../shared/core/diagnosis.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { diagnose } from '../diagnosis/decide.ts';
import { originsWithCursor } from '../diagnosis/read-origins.ts';
import { readOverdueRetries } from '../diagnosis/read-overdue.ts';
import type { ConsumerPosition } from '../diagnosis/read-stream.ts';
import { readStreamRetries } from '../diagnosis/read-stream-retries.ts';
import { beginReading, type Reading } from '../diagnosis/reading.ts';
import { maxCounted, type Page, type Sources } from '../diagnosis/sources.ts';
import { streamProblemOf } from './streams.ts';

type Run = Pick<RetryingRow, 'consumer' | 'key' | 'stream'>;
/** `position` is set if the diagnosis is that of the message's stream. */
type RunProblem = Problem & { readonly position?: ConsumerPosition };
export type Retrying = RunProblem & Pick<RetryingRow, 'consumer' | 'key' | 'attempts' | 'failure'>;

const [mostRetrying, mostRunning] = [40, 20];
/**
 * No index has the long runs by consumer, because that would slow every message. So this many are
 * searched for those of one.
 */
const mostSearched = 100;

/** A page reads the rows of all pages before it again, so the pages end after this many rows. */
const mostSkipped = 2_000;

const nextOf = (skipped: number, isMore: boolean): string | undefined =>
  isMore && skipped <= mostSkipped ? String(skipped) : undefined;

const idOf = ({ consumer, key }: Omit<Run, 'stream'>): string => dedupIdOf({ consumer, key });

/**
 * The messages that failed, or asked for a wait, and will run again. Dead letters whose retry was
 * requested are only counted, in `letters`. Overdue retries are on the first page.
 * @throws STORE_UNAVAILABLE
 */
export async function readRetrying(
  sources: Sources,
  consumer?: string,
  after = 0,
): Promise<Page<Retrying> & { readonly letters: Count }> {
  const reading = beginReading(sources);
  const { queries } = reading;
  const skipped = Math.min(after, mostSkipped);
  // A stored record may lack the indexed field, and is then only in the list of all consumers.
  const all = await queries.retryingRuns(skipped + mostRetrying);
  const listed =
    consumer !== undefined && all.isMore
      ? await queries.retryingRunsOf(consumer, skipped + mostRetrying)
      : all;
  const own = [...listed.rows, ...all.rows].filter(
    (row) => consumer === undefined || row.consumer === consumer,
  );
  const overdue = await readOverdueRetries(reading, mostRetrying / 2, consumer);
  const distinct = new Map(own.map((row) => [idOf(row), row]));
  for (const row of overdue.rows) distinct.delete(idOf(row));
  const first = skipped === 0 ? overdue.rows : [];
  const end = skipped + mostRetrying - first.length;
  const shown = [...distinct.values()].slice(skipped, end);
  const hasNext = listed.isMore || distinct.size > end;
  const problems = await diagnosed(reading, shown);
  const rows = shown.flatMap(({ consumer, key, attempts, failure }, index) => {
    const problem = problems[index];
    return problem ? [{ ...problem, consumer, key, attempts, failure }] : [];
  });
  const letters = await queries.countDeadLetters(
    { state: 'retrying', ...(consumer !== undefined && { consumer }) },
    maxCounted,
  );
  return {
    rows: [...first, ...rows],
    letters,
    isMore: overdue.isMore || hasNext,
    next: nextOf(skipped + shown.length, hasNext && shown.length > 0),
    ...reading.summary(),
  };
}

/**
 * The long runs and the retries that are under way, and those whose process died.
 * @throws STORE_UNAVAILABLE
 */
export async function readRunning(
  sources: Sources,
  only?: string,
  after = 0,
): Promise<Page<Problem>> {
  const reading = beginReading(sources);
  const skipped = Math.min(after, mostSkipped);
  const end = skipped + mostRunning;
  const found = await reading.queries.longRuns(only === undefined ? end : skipped + mostSearched);
  const own = found.rows
    .map(({ record }) => record)
    .filter(({ consumer }) => only === undefined || consumer === only);
  const [runs, isMore] = [own.slice(skipped, end), found.isMore || own.length > end];
  // A stream has its own limit for a hung handler.
  const problems = await Promise.all(
    runs.map(async ({ consumer, key, stream }) =>
      stream === undefined
        ? (await diagnosed(reading, [{ consumer, key, stream }]))[0]
        : runningIn(reading, { consumer, stream }),
    ),
  );
  return {
    rows: problems.filter((problem) => problem !== undefined),
    isMore,
    next: nextOf(end, isMore && runs.length === mostRunning),
    ...reading.summary(),
  };
}

const isRun = (problem: Problem | undefined): boolean =>
  problem?.diagnosis.state === 'running' || problem?.diagnosis.state === 'hung';

/** A dedup record names the published stream, so its run may be that of a further origin. */
async function runningIn(reading: Reading, owner: ConsumerStream): Promise<Problem | undefined> {
  const first = await streamProblemOf(reading, owner);
  if (isRun(first)) return first;
  for (const stream of await originsWithCursor(reading.queries, owner)) {
    const further = await streamProblemOf(reading, { ...owner, stream });
    if (isRun(further)) return further;
  }
  return first;
}

async function diagnosed(
  reading: Reading,
  runs: readonly Run[],
): Promise<readonly (RunProblem | undefined)[]> {
  const records = await reading.records(runs.map(idOf));
  const pausesOf = await reading.pauses();
  const inStreams = await readStreamRetries(
    reading,
    runs.map(({ consumer }, index) => ({ consumer, run: records[index] })),
  );
  return runs.map(({ consumer, key, stream }, index) => {
    const run = records[index];
    return (
      run && {
        consumer,
        key,
        ...(stream !== undefined && { stream }),
        diagnosis: diagnose({ of: 'message', run, ...pausesOf(consumer), nowMs: run.nowMs }),
        ...inStreams.get(run),
      }
    );
  });
}
