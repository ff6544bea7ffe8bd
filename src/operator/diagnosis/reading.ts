import type { DelayRow, ReadSummary, Written } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { errorCodeOf } from '../../shared/core/errors.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { encodeName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { isReadable } from '../../shared/core/records.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { withOrderOfRetry } from '../../shared/failures/dead-letters/decide-order.ts';
import type {
  DeadLetterQuery,
  DeadLetterRecord,
  DeadLetterStore,
} from '../../shared/failures/dead-letters/store.ts';
import { backlogFactsOf } from './decide-backlog.ts';
import { pauseFactsOf } from './decide-paused.ts';
import type { ConsumerFacts, DelayFacts, LetterFacts } from './facts.ts';
import type { Sources } from './sources.ts';

/** How many outbox entries, delayed messages or dead letters are read for one key. */
export const maxRowsPerKey = 10;

export type Reading = ReturnType<typeof beginReading>;

/** Tracks the reads for one response: their total cost, and the checks that could not be made. */
export function beginReading(sources: Sources) {
  const { store, redis, queues } = sources;
  const queries = store.inspect.begin();
  const notChecked = new Map<string, string>();
  const listNotChecked = () => [...notChecked].map(([what, why]) => ({ what, why }));
  let otherReads = 0;

  /** The rest of a diagnosis is worth having without Cloud Tasks. */
  const ofTasks = async <T>(
    what: string,
    ask: () => Promise<T> | undefined,
  ): Promise<T | undefined> => {
    try {
      return await ask();
    } catch (error) {
      if (errorCodeOf(error) === undefined || errorCodeOf(error) === 'STORE_UNAVAILABLE')
        throw error;
      notChecked.set(what, (error as Error).message);
      return undefined;
    }
  };

  const stateOf = memoized((queue: string) =>
    ofTasks(`queue ${queue}`, () => queues?.stateOf(queue)),
  );

  /** The dead letters of a page whose format this version can read, without their messages. */
  const letterPage = async (...call: Parameters<DeadLetterStore['page']>) => {
    const page = await store.deadLetters.page(...call);
    otherReads += Math.max(page.length, 1);
    const letters = page.flatMap(({ id, writtenAtMs, record }) =>
      isReadable(record) ? [{ ...withOrderOfRetry(record), id, writtenAtMs }] : [],
    );
    return { page, letters };
  };

  return {
    sources,
    queries,
    stateOf,
    ofTasks,
    letterPage,
    notChecked,
    listNotChecked,
    /** Adds the checks that could not be made so far. */
    withNotChecked: (diagnosis: Diagnosis): Diagnosis =>
      notChecked.size > 0
        ? { ...diagnosis, notChecked: [...(diagnosis.notChecked ?? []), ...listNotChecked()] }
        : diagnosis,
    countReads(count: number): void {
      otherReads += count;
    },
    summary: (): ReadSummary => ({
      ...queries.summary(),
      reads: queries.summary().reads + otherReads,
    }),

    /** @returns a function that gives the facts about a consumer's pauses and backlog */
    async pauses() {
      const all = (await sources.registered?.()) ?? [];
      return (consumer: string | undefined): ConsumerFacts => {
        const own = all.filter((one) => one.consumer === consumer);
        return { ...pauseFactsOf(own), backlog: backlogFactsOf(own, queries.nowMs()) };
      };
    },

    /** Dedup records by their ids, from the store or else from Redis. */
    async records(
      ids: readonly string[],
    ): Promise<readonly ((Stored<DedupRecord> & Partial<Written>) | undefined)[]> {
      const [inStore, inRedis] = await Promise.all([
        queries.records(ids),
        Promise.all(ids.map((id) => redis?.records.get(id))),
      ]);
      return ids
        .map((_, index) => inStore[index] ?? inRedis[index])
        .map((found) => (found && isReadable(found.record) ? found : undefined));
    },

    async letters(
      states: readonly DeadLetterRecord['state'][],
      ...filters: Omit<DeadLetterQuery, 'state'>[]
    ) {
      const pages = filters.flatMap((filter) =>
        states.map((state) => letterPage({ ...filter, state }, maxRowsPerKey)),
      );
      return (await Promise.all(pages)).flatMap(({ letters }) => letters);
    },

    /** Whether a dead letter is open although its message has been handled. */
    async isOutdated({ id, state }: Pick<LetterFacts, 'id' | 'state'>): Promise<boolean> {
      if (state === 'closed' || !sources.isOutdatedLetter) return false;
      otherReads += 3;
      return sources.isOutdatedLetter(id);
    },

    /**
     * The first delayed messages that wait for a topic. The streams of one topic share the reads.
     */
    delaysOfTopic: memoized((topic: string) =>
      queries.delaysOfTopic([...new Set([topic, shortName(topic)])], maxRowsPerKey),
    ),

    /** A consumer's record, if this version can read it. The consumer's streams share the read. */
    recordOf: memoized(async (consumer: string) => {
      otherReads += 1;
      const found = await store.consumers.get(encodeName(consumer, 'the consumer'));
      return found && isReadable(found.record) ? found.record : undefined;
    }),

    /** Adds the state of its queue and of its task to a delayed message that waits. */
    async withQueue(delay: DelayRow): Promise<DelayRow & DelayFacts> {
      if (!isActive(delay)) return delay;
      const queueState = await stateOf(delay.queue);
      if (queueState !== 'running' || !queues?.tasks) return { ...delay, queueState };
      otherReads += 1;
      return {
        ...delay,
        queueState,
        isTaskMissing: await ofTasks('tasks of delayed messages', () =>
          queues.tasks?.isMissing(delay.id),
        ),
      };
    },
  };
}
