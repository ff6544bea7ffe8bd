import { join } from 'node:path';
import type { Case } from '../case.ts';
import { check, type Finding, type History } from '../checker.ts';
import { openJournal } from '../journal.ts';
import { accessStore } from './stores.ts';
import type { Worker } from './worker-process.ts';
import type { World } from './world.ts';

export type Trial = Awaited<ReturnType<typeof openTrial>>;
export type Report = {
  readonly id: string;
  readonly case: Case;
  readonly history: History;
  readonly findings: readonly Finding[];
  /** What the store showed when the wait for the workers timed out. */
  readonly stall: readonly string[];
};

export const ackDeadlineSeconds = 10;
const subscriptionOptions = {
  ackDeadlineSeconds,
  retainAckedMessages: true,
  retryPolicy: { minimumBackoff: { seconds: 1 }, maximumBackoff: { seconds: 10 } },
};
let trials = 0;

/** Sets up one run of one test case, in its own project. */
export async function openTrial(world: World, given: Case) {
  const { emulator, pubsub } = world;
  const { scenario } = given;
  const id = `trial${++trials}`;
  const journalPath = join(world.folder, `${id}.jsonl`);
  const journal = openJournal(journalPath);
  const store = await accessStore(world, id, given);
  const topicPath = (name: string) => `projects/${id}/topics/${name}`;
  const subscriptionPath = (name: string) => `projects/${id}/subscriptions/${name}`;
  const topics = [...new Set(scenario.subscriptions.map(({ topic }) => topic))];
  const subscriptions = scenario.subscriptions.map(({ name }) => subscriptionPath(name));
  for (const topic of topics) {
    await pubsub.createTopic(topicPath(topic));
    // Nobody pulls this subscription, so it keeps every published copy.
    await pubsub.createSubscription(topicPath(topic), subscriptionPath(topic));
  }
  for (const { topic, name } of scenario.subscriptions)
    await pubsub.createSubscription(topicPath(topic), subscriptionPath(name), subscriptionOptions);

  let stall: readonly string[] = [];
  const hosts: Worker[] = [];
  const openHosts = () =>
    hosts.filter(
      ({ name, state }) =>
        state() !== 'killed' && !journal.read('closed').some(({ worker }) => worker === name),
    );

  const history = async (): Promise<History> => ({
    scenario,
    store: given.store,
    journal: journal.all(),
    rows: await store.rows(),
    publishedKeys: topics
      .flatMap((topic) => emulator.pubsub.messages(subscriptionPath(topic)))
      .filter(({ message }) => !('ptk-tombstone' in message.attributes))
      .flatMap(({ message }) => message.attributes['ptk-key'] ?? []),
  });

  /** Describes the work that is left. The database is read only if nothing else is left. */
  async function unfinished(): Promise<string[]> {
    const ended = new Set(journal.read('ended').map(({ operation }) => operation));
    const left = [
      ...scenario.publishers
        .flat()
        .flatMap((operation) => (ended.has(operation.id) ? [] : `${operation.id} has not ended`)),
      ...subscriptions.flatMap((name) =>
        emulator.pubsub.backlog(name) > 0 ? `${name} has unacked messages` : [],
      ),
    ];
    return left.length > 0 ? left : store.unfinished();
  }

  /**
   * Describes the application calls that living workers have begun but not finished. Such a call
   * can still commit, even if a replacement worker has already finished the same operation.
   */
  function openAttempts(): string[] {
    return openHosts().flatMap(({ name }) => {
      const operations = new Set<string>();
      for (const entry of journal.all()) {
        if (entry.is === 'began' && entry.worker === name) operations.add(entry.operation);
        if (entry.is === 'returned' && entry.worker === name) operations.delete(entry.operation);
      }
      return [...operations].map((operation) => `${operation} has not returned in ${name}`);
    });
  }

  return {
    id,
    case: given,
    journal,
    store,
    unfinished,
    openAttempts,
    topicPath,
    /**
     * Records the store's state after a timeout; only the first record is kept. Call this before
     * the workers close, because closing frees their locks.
     */
    async recordStall(): Promise<readonly string[]> {
      if (stall.length === 0) stall = (await store.describe?.()) ?? [];
      return stall;
    },
    async openIn(worker: Worker, poolSize?: number): Promise<void> {
      hosts.push(worker);
      await worker.call('open', { ...given, id, journalPath, url: store.url() }, poolSize);
    },
    /**
     * Whether no work is left, and every expected message and retried dead letter has been handled.
     */
    isComplete: async () =>
      (await unfinished()).length === 0 &&
      !check(await history()).some(({ kind }) => kind === 'lost' || kind === 'dead letter'),
    lacksEffects: async () => check(await history()).some(({ kind }) => kind === 'lost'),
    hasBacklog: () => subscriptions.some((name) => emulator.pubsub.backlog(name) > 0),
    /** The ack ids of the messages that are delivered and not yet acked. */
    deliveries: (): string[] =>
      subscriptions
        .flatMap((name) => emulator.pubsub.messages(name))
        .flatMap(({ lease }) => lease?.ackId ?? []),
    /** Delivers every acked message once more. */
    async redeliver(): Promise<void> {
      journal.write({ is: 'redelivery' });
      for (const name of subscriptions) await pubsub.subscription(name).seek(new Date(0));
    },
    close: () => Promise.all(openHosts().map((worker) => worker.call('close', id))),
    isClosed: () => openHosts().length === 0,
    /**
     * Ends the test case, and returns its report.
     * @param leftOver the work that the workers have failed to finish
     */
    async report(leftOver: readonly string[]): Promise<Report> {
      const stuck = [...leftOver, ...openHosts().map(({ name }) => `${name} does not close`)];
      const final = await history();
      await store.close?.();
      const findings = [
        ...check(final),
        ...stuck.map((text): Finding => ({ kind: 'stuck', text })),
      ];
      return { id, case: given, history: final, findings, stall };
    },
  };
}
