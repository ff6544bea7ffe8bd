import type { PubSub } from '@google-cloud/pubsub';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import type { LimitedRows, RetryingRow } from '../../shared/backends/store/inspection.ts';
import { missingCauses, type Problem, type ProblemGroup } from '../../shared/core/diagnosis.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import { type DeadLetterGroups, readDeadLetterGroups } from '../dead-letters/groups.ts';
import { checkDeadLetterTopics, type TopicCheck } from '../dead-letters/topics.ts';
import { type BlockedStream, groupBlocked } from '../diagnosis/decide-blocked.ts';
import { listBlocked } from '../diagnosis/read-blocked.ts';
import {
  exhaustive,
  type ProblemsReport,
  readProblems,
  thorough,
} from '../diagnosis/read-problems.ts';
import { listRetrying, mostGroupedRetries } from '../diagnosis/read-retrying.ts';
import { diagnoseStream } from '../diagnosis/read-stream.ts';
import { readUnowned, type UnownedReport } from '../diagnosis/read-unowned.ts';
import { type SourceParts, sourcesOf } from '../diagnosis/runtime-sources.ts';
import type { Sources } from '../diagnosis/sources.ts';
import { retiredAmong } from '../erase/consumer-use.ts';
import { consumersNamed, decideConsumers } from '../names/decide-consumers.ts';
import { hasServiceRecords } from '../names/known-names.ts';
import { consumersIn } from '../names/read-consumers.ts';
import { retentionReaderOf } from '../subscriptions/projects.ts';
import { readEmulatorSubscriptions } from '../subscriptions/read-emulator.ts';
import { readStanding, type Standing } from '../subscriptions/standing.ts';

/** What the database says about messages and services, for `doctor` and `status`. */
export type Attention = {
  readonly problems: Pick<ProblemsReport, 'groups' | 'backlogs' | 'notChecked' | 'nowMs'>;
  /** Every blocked stream; absent if the index is missing. */
  readonly blocked?: readonly BlockedStream[] | undefined;
  /** One stream of each group of blocked streams that `problems` has not reached. */
  readonly blockedSamples?: readonly Problem[];
  /** Read only if `problems` has not reached every failing message. */
  readonly retrying?: LimitedRows<RetryingRow> | undefined;
  /** Absent where dead letters are not stored. */
  readonly letters: Pick<DeadLetterGroups, 'groups' | 'total' | 'retrying' | 'isMore'> | undefined;
  readonly topics: readonly TopicCheck[];
  readonly registry: Pick<Registry, 'subscriptions' | 'unreadable' | 'isMore'>;
  readonly standing: Standing;
  /** The consumers with stored messages whose subscriptions were all deleted. */
  readonly retiredConsumers?: readonly string[];
  /** Absent if Pub/Sub cannot be asked. */
  readonly unowned?: Pick<UnownedReport, 'work' | 'notChecked'> | undefined;
  /** The consumers that the operator asked about; absent for all. */
  readonly only: readonly string[] | undefined;
  /** Those of them of which the database holds nothing. */
  readonly unknown: readonly string[];
  /** The database holds no data of the toolkit. */
  readonly isEmpty: boolean;
};

export type Narrowing = {
  readonly subscriptions?: readonly string[];
  readonly storesLetters?: boolean;
  readonly hasPubsub?: boolean;
};

const mostGroups = 100;
/** Comparing the causes of this many dead letters takes about a second. */
const letterReads = 20_000;

/** A finding counts the streams that wait for missing messages, so a cut list of them is read again. */
async function readCountedProblems(
  sources: Sources,
  blocked: readonly BlockedStream[] | undefined,
): Promise<ProblemsReport> {
  const report = await readProblems(sources, thorough, blocked);
  const isMissing = ({ cause }: ProblemGroup) => missingCauses.includes(cause);
  if (!report.groups.some((group) => group.isMore && isMissing(group))) return report;
  const { groups } = await readProblems(sources, exhaustive, blocked);
  const others = report.groups.filter((group) => !isMissing(group));
  return { ...report, groups: [...others, ...groups.filter(isMissing)] };
}

function readBlocked({ store }: Sources): Promise<BlockedStream[] | undefined> {
  const queries = store.inspect.begin();
  return listBlocked(queries).catch((error: unknown) => {
    if (!queries.summary().lacksIndex) throw error;
    return undefined;
  });
}

async function readBlockedSamples(
  sources: Sources,
  blocked: readonly BlockedStream[],
  { groups }: ProblemsReport,
): Promise<Problem[]> {
  const known = groups.flatMap(({ problems }) => problems);
  const samples: Problem[] = [];
  for (const { consumer, examples } of groupBlocked(blocked).slice(0, mostGroups)) {
    const [stream] = examples;
    const isKnown = known.some((one) => one.consumer === consumer && one.stream === stream);
    if (stream === undefined || isKnown) continue;
    samples.push({ consumer, stream, diagnosis: await diagnoseStream(sources, consumer, stream) });
  }
  // A stream may have been resumed since it was listed.
  return samples.filter(({ diagnosis }) => diagnosis.state === 'blocked');
}

/**
 * Changes nothing. `CONSUMER`, or else the named subscriptions, narrow it to their consumers.
 * @throws STORE_UNAVAILABLE
 */
export async function readAttention(
  runtime: RuntimeContext & SourceParts & { pubsub(): Promise<PubSub> },
  narrowing: Narrowing = {},
): Promise<Attention> {
  const { subscriptions = [], storesLetters = true, hasPubsub = true } = narrowing;
  const { CONSUMER } = runtime.config.settings;
  const [registry, sources] = await Promise.all([runtime.registry(), sourcesOf(runtime)]);
  const queries = sources.store.inspect.begin();
  const consumerParts = {
    registered: registry.subscriptions,
    projectId: runtime.config.projectId,
    isDeleted: memoized(runtime.resources.isDeleted),
  };
  const retentionMsOf = hasPubsub ? retentionReaderOf(runtime) : async () => undefined;
  const listing = readBlocked(sources);
  const [problems, letters, topics, stored, isUsed, standing, unowned] = await Promise.all([
    listing.then((blocked) => readCountedProblems(sources, blocked)),
    storesLetters ? readDeadLetterGroups(sources, { mostGroups, reads: letterReads }) : undefined,
    hasPubsub ? checkDeadLetterTopics(runtime, undefined, registry) : [],
    consumersIn(queries),
    hasServiceRecords(runtime),
    Promise.all([
      queries.fetchNowMs(),
      hasPubsub ? readEmulatorSubscriptions(runtime.config) : undefined,
    ]).then(([nowMs, onEmulator]) =>
      readStanding(registry.subscriptions, retentionMsOf, nowMs, onEmulator),
    ),
    hasPubsub ? readUnowned(sources, { ...consumerParts, most: thorough.rows }) : undefined,
  ]);
  const withMessages = [
    ...problems.groups.flatMap((group) => group.problems),
    ...(letters?.groups ?? []),
    ...(unowned?.work ?? []),
  ].flatMap(({ consumer }) => consumer || []);
  const retiredConsumers = await retiredAmong(
    { ...consumerParts, store: sources.store, system: runtime.system },
    hasPubsub ? withMessages : [],
  );
  const named = [...registry.subscriptions, ...(unowned?.work ?? [])];
  const known = [...stored, ...named.map(({ consumer }) => consumer)];
  const ofNamed = subscriptions.map(shortName).flatMap((name) => {
    const all = decideConsumers(name, 'subscription', registry.subscriptions);
    return all.length > 0 ? all : name;
  });
  // The consumer of an unregistered subscription may have any name.
  const only =
    CONSUMER !== ''
      ? consumersNamed(CONSUMER, registry.subscriptions, known)
      : ofNamed.length > 0 && ofNamed.every((one) => known.includes(one))
        ? ofNamed
        : undefined;
  const blocked = await listing;
  const hasMoreFailures = problems.groups.some(
    ({ cause, isMore }) => isMore && cause === 'handler-failed',
  );
  return {
    problems,
    retrying: hasMoreFailures ? await listRetrying(sources, mostGroupedRetries) : undefined,
    blocked,
    blockedSamples: await readBlockedSamples(sources, blocked ?? [], problems),
    letters,
    topics,
    registry,
    only,
    unowned,
    retiredConsumers,
    standing,
    unknown: only?.filter((consumer) => !known.includes(consumer)) ?? [],
    isEmpty: !isUsed,
  };
}
