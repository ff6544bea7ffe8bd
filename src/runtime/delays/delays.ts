import { calendar } from '../../shared/backends/calendar.ts';
import { oidcVerifier } from '../../shared/backends/google/oidc.ts';
import { closedConnection, invalid } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { hash } from '../../shared/core/message.ts';
import { readOptions } from '../../shared/core/options.ts';
import type { Log, Recurrence, Scheduler } from '../../shared/core/ports.ts';
import { withStoreTimeouts } from '../../shared/core/time.ts';
import { createDelayClient } from '../../shared/delay/client.ts';
import { schedulesLike } from '../../shared/delay/decide.ts';
import type { ReleaseParts } from '../../shared/delay/dispatch.ts';
import { createLedgerSource, type LedgerSource } from '../../shared/delay/due-source.ts';
import { resolveDelayParts } from '../../shared/delay/entries.ts';
import { type DelayLedger, noQueueOf } from '../../shared/delay/ledger.ts';
import { delayOptions } from '../../shared/delay/options.ts';
import { createRelease, createReleaser } from '../../shared/delay/release.ts';
import { createLateness } from '../../shared/delay/status.ts';
import { type ReleaseTarget, readTask } from '../../shared/delay/tasks.ts';
import { createDelaysWithin } from '../../shared/delay/transactional.ts';
import { leftoversSource } from '../../shared/failures/retries/delay-leftovers.ts';
import { withCurrentSources } from '../../shared/outbox/late-sources.ts';
import { sharedPublisher } from '../../shared/outbox/shared-publisher.ts';
import type { Config } from '../config/config.ts';
import { alarmOf } from '../consume/retries.ts';
import type { RuntimeContext } from '../context/context.ts';
import { deadLettersOf } from '../context/dead-letters.ts';
import { type HttpHandler, httpHandlerOf } from '../context/http.ts';
import { createDelayCommands } from './delay-commands.ts';
import { checkReleaseWithoutQueue } from './release-check.ts';
import { checkReleaseDatabase, recordReleaseDatabase } from './release-database.ts';
import { type ReleaseServer, serveReleases } from './release-server.ts';
import { createTaskCalls, type TaskCallsParts } from './task-calls.ts';
import { topicDenialsOf } from './topic-access.ts';

export type RuntimeDelays<Transaction> = ReturnType<typeof createRuntimeDelays<Transaction>>;
export type DelayCommands = Awaited<ReturnType<RuntimeDelays<unknown>['commands']>>;

/** Everything about delayed messages: scheduling, changing and releasing them. */
export function createRuntimeDelays<Transaction>(
  context: RuntimeContext<Transaction>,
  wake: TaskCallsParts['wake'],
  cancelOwing: Parameters<typeof createDelayClient>[1],
) {
  const { config, tasks, resources, registration, system, log, meter } = context;
  const { drainingQueues, finalTopic, targets, needsNoTask } = config.delays;
  const queues = needsNoTask ? [noQueueOf(config.projectId)] : config.delays.queues;
  const releasedQueues = [...queues, ...drainingQueues];
  let source: LedgerSource | undefined;

  const schedulerOf = (release: ReleaseTarget, location: string): Scheduler => ({
    ...tasks.schedulerFor(release),
    ledgerLocation: `${config.projectId}/${location}`,
  });

  /** Tells the source of this process what the process has written. */
  const reporting = (ledger: DelayLedger): DelayLedger => ({
    ...ledger,
    put: (key, record, ...how) =>
      ledger.put(key, record, ...how).finally(() => source?.written(record)),
  });

  /** The dependencies shared by the parts of the delay feature. @throws INVALID_SETTINGS */
  const services = lazy(async () => {
    const options = readOptions(delayOptions, {}, config.tuning);
    const store = await context.store();
    const { delays, payloads, lateness, location } = store;
    const release = releaseTargetOf(config, location);
    const scheduler = schedulerOf(release, location);
    return {
      publisher: withCurrentSources(
        sharedPublisher(context.publisher, system.clock),
        store,
        system,
      ),
      finalTopic,
      targets,
      queues,
      scheduler,
      release,
      ledger: reporting(delays),
      payloads,
      lateness,
      calendar,
      options,
      system,
      log,
    };
  });

  /** Handles the requests of due tasks. */
  const taskCalls = async (more?: Pick<ReleaseParts, 'onPublished'>): Promise<TaskCallsParts> => {
    const [parts, store] = await Promise.all([services(), context.records()]);
    const release = createRelease({
      ...parts,
      ...more,
      store,
      meter,
      deadLetters: deadLettersOf(context),
    });
    return {
      release(task) {
        registration.touch();
        // Before the claim, after which a message can no longer be cancelled.
        const { target = '' } = readTask(task.body).body ?? {};
        return context.projectGuard.actOn(target, () => release(task));
      },
      wake,
      queues: releasedQueues,
      verify: verifierOf(config, log),
      log,
      meter,
    };
  };

  /** Counts how late this process has published messages, for `delay status`. */
  const lateness = lazy(async () =>
    createLateness({ store: (await services()).lateness, system, log }, 'debug'),
  );
  // The probes of `doctor --live` must leave nothing behind.
  const countsLateness = config.registers || config.service.program === 'relay';
  const counting = async () => (countsLateness ? { onPublished: (await lateness()).add } : {});

  /** For the entries of any service, which stay in their queues. It loads no client before it needs one. */
  const releaser = lazy(async () => {
    const parts = await services();
    const schedule: Scheduler['schedule'] = async (task) => {
      // In the other functions, `TASK_QUEUES` names the queues of retries.
      const isOwn =
        releasedQueues.includes(task.queue) &&
        ['connect', 'delay'].includes(config.service.program);
      if (isOwn)
        await parts.scheduler
          .schedule(task)
          .catch(
            logFailure(log, 'warn', 'task not created; the next occurrence may be a minute late'),
          );
    };
    return createReleaser({
      ...parts,
      ...(await counting()),
      scheduler: { ...parts.scheduler, schedule },
      queueOf: ({ queue }) => queue,
      store: (await context.store()).records,
      meter,
      deadLetters: deadLettersOf(context),
    });
  });

  const sources = lazy(async () => {
    const [parts, store] = await Promise.all([services(), context.store()]);
    const resolved = resolveDelayParts(parts);
    const timed = <S extends object>(part: S) =>
      withStoreTimeouts(part, system.clock, resolved.storeTimeoutMs);
    const denialOf = topicDenialsOf(context.broker, releasedQueues);
    source = createLedgerSource({
      ...resolved,
      waiting: store.waitingDelays,
      async claim(stored) {
        registration.touch();
        const { claim } = await releaser();
        // Before the claim, after which a message can no longer be cancelled.
        return context.projectGuard.actOn(stored.record.target, async () => {
          const denial = await denialOf(stored.record);
          return denial ? () => Promise.reject(denial) : claim(stored);
        });
      },
      alarm: alarmOf(context, (work) => work),
      roster: context.roster,
    });
    const leftovers = leftoversSource({
      ...resolved,
      marks: timed(store.taskMarks),
      retries: timed(store.retries),
    });
    return { ledger: source, leftovers };
  });

  /**
   * On an emulator this process stands in for App Engine. Tasks for a URL go to where the program
   * has mounted `release`.
   */
  const serve = async (standby: boolean): Promise<ReleaseServer | undefined> => {
    const { release: target } = await services();
    if ('url' in target) return undefined;
    const { service = '' } = target;
    const { name, location } = await context.store();
    return serveReleases(context, release, {
      queues: releasedQueues,
      service,
      standby,
      // A Postgres location names only the schema, which two databases may have in common.
      ...(name === 'Firestore' && { database: `${config.projectId}/${location}` }),
    });
  };

  /**
   * For a program that delays messages itself. After a failure the next call tries again: a missing
   * queue may exist by then.
   */
  const open = lazy(async () => {
    if (!config.delays.hasQueue && !needsNoTask)
      throw invalid(
        'a delayed message needs a Cloud Tasks queue: set TASK_QUEUES (`terraform output task_queues`)',
      );
    // A client that cannot be loaded must fail the publish, and not leave its message without a
    // task.
    const [parts] = await Promise.all([services(), needsNoTask || tasks.load()]);
    if (!needsNoTask) await Promise.all(queues.map(resources.queue));
    const { streams, delayTransactions } = await context.store();
    const entries = resolveDelayParts(parts);
    const transactional = createDelaysWithin({
      ...parts,
      streams,
      delayTransactions: {
        ...delayTransactions,
        setWithin: (transaction, record) =>
          delayTransactions.setWithin(transaction, record).then(() => source?.written(record)),
      },
      storeTimeoutMs: parts.options.storeTimeoutMs,
    });
    const answer = createTaskCalls(await taskCalls(await counting()));
    const server = config.isLocal && !needsNoTask ? await serve(false) : undefined;
    registration.delays(parts.release);
    return {
      entries,
      transactional,
      answer,
      server,
      client: createDelayClient(parts, cancelOwing),
    };
  });
  const checkQueue = lazy(() => checkReleaseDatabase(context));
  const checkRelease = () => (needsNoTask ? checkReleaseWithoutQueue(context) : checkQueue());
  let isClosed = false;
  const recordRelease = lazy(async () =>
    config.registers && config.delays.isOnAppEngine && !needsNoTask
      ? recordReleaseDatabase(context)
      : undefined,
  );
  const release: HttpHandler = httpHandlerOf(
    async (call) => {
      if (isClosed) throw closedConnection();
      const [{ answer }] = await Promise.all([open(), recordRelease()]);
      return answer(call);
    },
    {
      log,
      logText: 'not released',
      answerText: 'the release service is not available; see its log',
    },
  );

  let standby: Promise<ReleaseServer | undefined> | undefined;
  return {
    services,
    taskCalls,
    release,
    /** The due work: the release of entries, and the deletion of what earlier releases have left. */
    sources,
    /** The waiting schedules that a call may have stored while it needed no id. */
    async storedWithoutId(target: string, key: string | undefined, wanted: Recurrence | undefined) {
      const [{ inspect }, { options }] = await Promise.all([context.store(), services()]);
      const queries = withStoreTimeouts(inspect.begin(), system.clock, options.storeTimeoutMs);
      const rows =
        key === undefined
          ? (await queries.delaysOfTopic([target], 1_000)).rows
          : await queries.delaysOfKey(key, 100);
      return schedulesLike(rows, target, wanted, key !== undefined);
    },
    /**
     * Operator commands, based on the current registry. Unlike `client`, this checks no queue and
     * starts nothing.
     */
    async commands() {
      const parts = await services();
      const [resolved, { location }] = await Promise.all([
        context.resolvedSettings(),
        context.store(),
      ]);
      return createDelayCommands(
        parts,
        resolved,
        (release) =>
          release === config.delays.release ? parts.scheduler : schedulerOf(release, location),
        cancelOwing,
      );
    },
    /**
     * For reading and cancelling, which need no queue and no release service. Opening it sends no
     * request.
     */
    entries: async () => createDelayClient(await services(), cancelOwing),
    client: async () => (await open()).client,
    /**
     * Call it before a message is delayed.
     * @throws INVALID_SETTINGS if nothing would release the message
     */
    checkRelease,
    /** What a publish needs, outside a transaction and inside one. */
    async forPublish() {
      await checkRelease();
      const { entries, transactional } = await open();
      return { entries, transactional };
    },
    /**
     * On an emulator any process releases the delayed messages of publishers that have ended. No
     * call waits for that.
     */
    standBy(): void {
      if (!config.isLocal || !config.delays.hasQueue || isClosed) return;
      standby ??= serve(true).catch(
        logFailure(
          log,
          'warn',
          'this process does not release the delayed messages of other processes',
        ),
      );
    },
    async close(): Promise<void> {
      isClosed = true;
      await (await standby)?.close();
      await (await open.opened())?.server?.close();
      await lateness.current()?.close();
    },
  };
}

/**
 * On an emulator, programs with different ledgers share a queue by default. So each ledger but the
 * default one gets an App Engine service of its own: a release service that does not have a task's
 * entry would make the task a dead letter.
 */
function releaseTargetOf(
  { delays: { release }, isLocal }: Config,
  location: string,
): ReleaseTarget {
  if (!isLocal || 'url' in release || release.service || location === '(default)/') return release;
  return { service: `ptk-${hash(location).slice(0, 12)}` };
}

/**
 * Authenticates callers of the release service: by token at a URL, and by task headers on App
 * Engine or its emulator.
 */
function verifierOf(
  { delays: { release, isOnAppEngine, certsUrl, releaseToken, trustsPlatform }, isLocal }: Config,
  log: Log,
): TaskCallsParts['verify'] {
  if (trustsPlatform) return 'platform';
  if (releaseToken === 'platform' && !isLocal)
    log.warn(
      {},
      "the release token setting 'platform' has no effect: it needs RELEASE_URL or release.url, and a release service outside App Engine",
    );
  if ('url' in release)
    return oidcVerifier({ audience: release.url, account: release.account, certsUrl });
  if (isLocal || isOnAppEngine) return undefined;
  return async () => {
    throw new Error(
      'outside App Engine, the release service must authenticate its callers: pass release: { url, account } to connect',
    );
  };
}
