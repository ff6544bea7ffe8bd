import { durationMsOf } from '../../operator/typed-time.ts';
import { configOf } from '../../runtime/config/config.ts';
import { servicesWith, warnOfStoppedEmulator } from '../../runtime/local/listening.ts';
import { findProject, openRuntime } from '../../runtime/open.ts';
import { cloudAdmin } from '../../shared/backends/google/admin.ts';
import { findIdentity } from '../../shared/backends/google/identity.ts';
import { invalid, ToolkitError, textOf } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { shortName } from '../../shared/core/names.ts';
import { system, waitAtMost } from '../../shared/core/time.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Context, Invocation } from '../command-line/invocation.ts';
import type { Location } from '../command-line/location.ts';
import { ownPackage } from '../command-line/package-folder.ts';
import { whereOf } from '../command-line/place.ts';
import { commandLog } from '../command-line/with-runtime.ts';
import { nameIn, placeOf, reachOf } from './ask.ts';
import { redisOf, servicesOf, settingsOf } from './decide.ts';
import { decideFields, unenforced } from './decide-indexes.ts';
import { decideFailure } from './decide-live.ts';
import type { Scope } from './decide-scope.ts';
import type { Target } from './decide-target.ts';
import type { CheckResult, Index, Subscription, Unchecked } from './facts.ts';
import { exitCodeOf, locatedResult, summaryLines } from './lines.ts';
import * as checks from './live-checks.ts';
import { type Live, unknownAccount } from './live-context.ts';
import { createStage } from './live-stage.ts';
import { createSteps, stepLines } from './live-steps.ts';
import { fieldsOf, indexesOf } from './read-indexes.ts';
import type { PostgresTarget } from './read-postgres.ts';
import { readSubscription } from './read-pubsub.ts';
import { readRoutes } from './read-routes.ts';
import { merged, passed, skipped } from './results.ts';
import { soundSettings } from './sound-settings.ts';

type LiveTarget = Target & {
  /**
   * The subscriptions of the toolkit's functions. Only their push URLs and scheduled jobs are
   * checked, because the service that doctor runs as has no grants on these subscriptions.
   */
  readonly functionSubscriptions: readonly string[];
  readonly postgres: PostgresTarget | undefined;
  readonly location: Location;
};

type Stage = Awaited<ReturnType<typeof createStage>>;
type Run = ReturnType<typeof createSteps>['run'];

const signals = ['SIGINT', 'SIGTERM'] as const;
const closeMs = 1_000;
const silent = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Checks a deployment, sends probes through it, and cleans up.
 * @returns the exit code: 1 if a step failed, 2 if it was interrupted
 */
export async function runLive(
  { flags, dialog }: Invocation<'doctor'>,
  { print, say, report }: Context,
  target: LiveTarget,
): Promise<number> {
  const { environment: given, scope, subscriptions, functions, postgres, location } = target;
  const timeoutMs = timeoutOf(flags.timeout);
  const probeTopic = flags['probe-topic'] ?? given.PROBE_TOPIC;
  const { settings, environment, wrong } = soundSettings({
    ...given,
    GOOGLE_CLOUD_PROJECT: await findProject(given),
    PROBE_TOPIC: probeTopic,
  });
  // A request times out before its step does, so that the step can name the slow request.
  const place = {
    ...placeOf(settings, environment, ownPackage().folder, postgres?.place),
    timeoutMs: timeoutMs / 2,
  };
  checkProbeTopicName(probeTopic ?? '', [
    ...flags.topic,
    ...subscriptions,
    settings.DEAD_LETTER_TOPIC,
    settings.FINAL_TOPIC,
  ]);
  const isLocal = Object.keys(place.emulators).length > 0;
  const impersonated = flags['impersonate-service-account'];
  if (isLocal && impersonated !== undefined)
    throw new UsageError(
      "--impersonate-service-account is for Google Cloud; on a strict emulator, use the variables of the emulator's account",
    );
  const identity = isLocal ? undefined : await findIdentity(impersonated);
  const clients = { authClient: identity?.authClient };
  const runtime = openRuntime(configOf('doctor', environment, { postgres: postgres?.address }), {
    ...clients,
    log: silent,
  });
  dialog?.announce(whereOf(runtime.config));
  void warnOfStoppedEmulator(runtime.config.emulators, servicesWith(runtime.config.database), {
    clock: runtime.system.clock,
    log: commandLog(),
  });
  const admin = cloudAdmin({ ...place, credentials: identity?.headers });
  const live: Live = {
    place,
    settings,
    environment,
    scope,
    functions,
    account: identity?.email ?? unknownAccount,
    runtime,
    pubsub: await runtime.pubsub(),
    admin,
    // A service needs no role on Cloud Scheduler, so its jobs are read without impersonation.
    readJobs: isLocal ? undefined : cloudAdmin(place).jobs,
  };

  const stop = new AbortController();
  const interrupt = () => stop.abort(new Error('interrupted'));
  const stage = await createStage(live, clients, () =>
    stop.abort(new Error('another doctor --live has taken over')),
  );
  const { run, steps } = createSteps({
    timeoutMs,
    signal: stop.signal,
    explain(step, reason) {
      const warning = / after [\d.]+ s$/.test(reason) && stage.probes.lastWarning();
      return decideFailure(
        live,
        step,
        warning ? `${reason}; the last warning was "${warning.text}": ${warning.reason}` : reason,
      );
    },
    amend: (outcome) => locatedResult(outcome, location),
    onStart: say,
    onEnd(step) {
      if (!flags.json) for (const line of stepLines(step)) print(line);
    },
  });
  for (const signal of signals) process.on(signal, interrupt);
  try {
    const as =
      identity &&
      (identity.email
        ? `as ${identity.email}`
        : "as a user, whose grants are not the service's (see --impersonate-service-account)");
    const found = `project ${place.projectId}, ${as ?? 'on an emulator'}`;
    const isSet = await run('settings', () => ({
      ...settingsOf({ settings: wrong }),
      checked: [{ what: 'settings', found }],
    }));
    if (isSet && (await reachServices(live, run))) {
      const names = subscriptions.map((name) => nameIn(name, place));
      const obstacles = await check(live, run, flags.topic, names);
      try {
        const setUpFailure = await probe(stage, run, scope, obstacles);
        const ofFunctions = target.functionSubscriptions.map((name) => nameIn(name, place));
        const pushed = [...names, ...ofFunctions];
        await checkRoutes(live, stage, run, pushed, setUpFailure || obstacles.tasks);
      } finally {
        await run('cleanup', stage.cleanUp, false);
      }
    }
  } finally {
    for (const signal of signals) process.off(signal, interrupt);
    await waitAtMost(system.clock, closeMs, runtime.close());
  }
  const outcome = merged(steps);
  const { aborted, reason } = stop.signal;
  report(
    { doctor: { ...outcome, steps, ...(aborted && { stopped: textOf(reason) }) } },
    aborted ? [`stopped: ${textOf(reason)}`] : summaryLines(outcome, isLocal),
  );
  return aborted ? 2 : exitCodeOf(outcome);
}

/** @throws UsageError */
function timeoutOf(text = '60s'): number {
  const timeoutMs = Math.ceil(durationMsOf(text));
  if (timeoutMs >= 1_000 && timeoutMs <= 3_600_000) return timeoutMs;
  throw new UsageError(
    `--timeout is ${JSON.stringify(text)}; it must be a duration with its unit, from 1s to 1h, such as 300s`,
  );
}

/**
 * Rejects a probe topic that may carry real messages, because doctor purges its subscription.
 * @throws INVALID_SETTINGS
 */
function checkProbeTopicName(topic: string, usersOwn: readonly string[]): void {
  if (
    topic === '' ||
    (/probe/i.test(shortName(topic)) && !usersOwn.map(shortName).includes(shortName(topic)))
  )
    return;
  throw invalid(
    `the probe topic is ${JSON.stringify(topic)}; it must have "probe" in its name and serve nothing else, because doctor deletes the messages of its subscription`,
  );
}

/**
 * @returns whether every service answers
 * @throws SERVICE_UNAVAILABLE if a service fails for an unknown reason
 */
async function reachServices({ place, scope, runtime, pubsub }: Live, run: Run): Promise<boolean> {
  const [queue] = runtime.config.delays.queues;
  let unknown: readonly Unchecked[] = [];
  const isReached = await run('services', async () => {
    // Postgres is checked later, in the step "database".
    const store = place.postgres ? undefined : await runtime.store();
    const [ofPubsub, firestore, tasks] = await Promise.all([
      reachOf('pubsub', place, () => pubsub.getTopics({ autoPaginate: false, pageSize: 1 })),
      scope.without.database || !store
        ? ({ value: 'answers' } as const)
        : reachOf('firestore', place, () => store.ready()),
      queue === undefined
        ? undefined
        : reachOf('tasks', place, () =>
            runtime.tasks.schedulerFor(runtime.config.delays.release).stateOf(queue),
          ),
    ]);
    const outcome = servicesOf({
      services: { pubsub: ofPubsub, firestore, ...(tasks && { tasks }) },
      place,
    });
    unknown = outcome.notChecked;
    const found =
      scope.without.database || !store
        ? `Pub/Sub ${tasks ? 'and Cloud Tasks answer' : 'answers'}`
        : `${tasks ? 'Pub/Sub, Firestore and Cloud Tasks' : 'Pub/Sub and Firestore'} answer`;
    return outcome.findings.length + unknown.length > 0 ? outcome : passed('services', found);
  });
  if (isReached && unknown.length > 0)
    throw new ToolkitError(
      'SERVICE_UNAVAILABLE',
      unknown.map(({ what, why }) => `${what} cannot be queried: ${why}`).join('; '),
    );
  return isReached;
}

/**
 * Why each kind of test message cannot be sent, or false if it can. `all` stops every test,
 * `queries` those that query the database, `delays` those of delayed messages, and `tasks` the test
 * requests to URLs. The step that found the cause has already reported it.
 */
type Obstacles = { readonly [Kind in 'all' | 'queries' | 'delays' | 'tasks']: string | false };

/** Runs a step, or lists it with the reason why it is left out. */
const runUnless =
  (run: Run) => (obstacle: string | false, name: string, work: Parameters<Run>[1]) =>
    run(name, obstacle ? () => skipped(name, obstacle) : work);

async function check(
  given: Live,
  run: Run,
  topics: readonly string[],
  names: readonly string[],
): Promise<Obstacles> {
  const { place, scope, runtime, pubsub, admin } = given;
  let live = given;
  const unless = runUnless(run);
  const isReadable = await unless(scope.without.database, 'database', () =>
    place.postgres ? checks.checkPostgres(live, place.postgres) : checks.checkDatabase(live),
  );
  const noDatabase = scope.without.database || (!isReadable && 'the step "database" failed');
  const onDatabase = (name: string, work: () => Promise<CheckResult>) =>
    unless(noDatabase, name, work);
  // The index checks are only for Firestore. On Postgres, a migration creates the indexes.
  const onFirestore = async (name: string, work: () => Promise<CheckResult>) =>
    place.postgres !== undefined || onDatabase(name, work);
  if (place.postgres) live = { ...given, allowsAll: await checks.isPermissiveEmulator(place) };
  let indexes: readonly Index[] = [];
  let subscriptions: readonly Subscription[] = [];
  const hasIndexes = await onFirestore('indexes', async () => {
    indexes = await indexesOf(await runtime.store(), place, scope);
    return checks.checkIndexes(indexes);
  });
  const hasFieldIndexes = await onFirestore('TTL and exemptions', async () => {
    const fields = await fieldsOf(admin, indexes, place, scope);
    live = {
      ...given,
      allowsAll: 'unchecked' in fields.found && fields.found.unchecked === unenforced,
    };
    return decideFields(fields);
  });
  await run('subscriptions', async () => {
    subscriptions = await Promise.all(names.map((name) => readSubscription(pubsub, name, place)));
    return checks.checkSubscriptions(live, subscriptions);
  });
  await run('topics', () => checks.checkTopics(live, topics, subscriptions));
  await run('dead-letter grants', () => checks.checkForwarding(live, subscriptions));
  const hasPushes = await run('push', () => checks.checkPushes(live, subscriptions));
  const { needsNoTask } = runtime.config.delays;
  const hasQueues = needsNoTask || (await run('queues', () => checks.checkQueues(live)));
  const hasRelease =
    needsNoTask || (await onDatabase('release database', () => checks.checkReleaseDatabase(live)));
  return {
    all: noDatabase,
    queries: !(hasIndexes && hasFieldIndexes) && 'an index is missing',
    delays:
      (!hasQueues && 'the step "queues" failed') ||
      (!hasRelease && 'the step "release database" failed'),
    tasks: (!hasQueues && 'the step "queues" failed') || (!hasPushes && 'the step "push" failed'),
  };
}

/**
 * Runs the steps that send test messages.
 * @returns the reason why no further test message can be sent, or false
 */
async function probe(
  { probes, setUp, hasQueue }: Stage,
  run: Run,
  { without, usesRedis }: Scope,
  obstacles: Obstacles,
): Promise<string | false> {
  const unless = runUnless(run);
  if (usesRedis) await run('Redis', () => redisOf({ usesRedis }));
  const isSetUp = await unless(obstacles.all, 'probe setup', setUp);
  const all = obstacles.all || (!isSetUp && 'the step "probe setup" failed');
  const delays = without.release || all || obstacles.delays || (!hasQueue() && checks.noQueues);
  await unless(all, 'once', probes.once);
  await unless(without.streams || all || obstacles.queries, 'in order', probes.inOrder);
  await unless(without.outbox || all || obstacles.queries, 'transaction', probes.transaction);
  await unless(delays, 'delay', probes.delay);
  await unless(
    delays || (!probes.hasCreatedTask() && 'the step "delay" could not create its task'),
    'cancel',
    probes.cancel,
  );
  await unless(without.deadLetters || all || obstacles.queries, 'dead letter', probes.deadLetter);
  return !without.database && all;
}

/** Checks the external callers of the services: push subscriptions and scheduled jobs. */
async function checkRoutes(
  live: Live,
  { routes }: Stage,
  run: Run,
  subscriptions: readonly string[],
  obstacle: string | false,
): Promise<void> {
  const read = lazy(() => readRoutes(live, subscriptions));
  await runUnless(run)(obstacle, 'push URLs', async (until) =>
    routes.probePushes(until, await read()),
  );
  await run('schedules', async () => checks.checkJobs(live, (await read()).routes));
}
