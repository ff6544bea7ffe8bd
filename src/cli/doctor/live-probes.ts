import { operatorOf } from '../../operator/operator.ts';
import { configOf } from '../../runtime/config/config.ts';
import { type ReleaseServer, serveReleases } from '../../runtime/delays/release-server.ts';
import { openRuntime, type RuntimeDependencies } from '../../runtime/open.ts';
import type { ProbeRun } from '../../shared/backends/store/probes.ts';
import { deadLetter } from '../../shared/core/delivery.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Log, Meter, Scheduler } from '../../shared/core/ports.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { createDelayClient } from '../../shared/delay/client.ts';
import { taskBodyOf, taskNamesOf } from '../../shared/delay/entries.ts';
import { ledgerKeyOf } from '../../shared/delay/ledger.ts';
import { encodeTask, ledgerTaskId } from '../../shared/delay/tasks.ts';
import { selectionOf } from '../../shared/failures/dead-letters/filter.ts';
import { told } from './ask.ts';
import { decideEnded, decideGivenUp, decideRelease } from './decide-live.ts';
import { httpStatusOf, isRefusal } from './decide-routes.ts';
import type { CheckResult } from './facts.ts';
import type { Live } from './live-context.ts';
import { namesOf } from './live-names.ts';
import type { RouteProbes } from './live-routes.ts';
import type { Until } from './live-steps.ts';
import { farDelayMs, followUpsOf, readTask } from './live-tasks.ts';
import { passed } from './results.ts';

const delayMs = 1_000;
/**
 * How long doctor waits for a running worker to publish a due test message that has no task.
 * After that, doctor publishes the message itself.
 */
const workersFirstMs = 1_000;

/**
 * The steps of `doctor --live` that send test messages (probes). They use the same code as
 * `connect`, but run no outbox relay and do not use the user's dead-letter topic.
 */
export function createProbes(
  live: Live,
  run: ProbeRun,
  topic: string,
  clients: Pick<RuntimeDependencies, 'authClient'>,
  routes: RouteProbes,
) {
  const { place, environment, settings, admin } = live;
  const names = namesOf(run);
  const { postgres } = live.runtime.config;
  const { needsNoTask } = live.runtime.config.delays;
  // An emulator has no App Engine app to handle the tasks of delayed messages, so this process
  // handles them itself, as `connect` does.
  const standsIn =
    !needsNoTask &&
    place.emulators.tasks !== undefined &&
    settings.RELEASE_URL === '' &&
    settings.RELEASE_SERVICE === '';
  const given = configOf(
    'connect',
    { ...environment, DEAD_LETTER_TOPIC: undefined },
    {
      relay: false,
      registers: false,
      cpu: 'always',
      create: false,
      postgres,
      ...(run.ownQueue && { queues: [run.ownQueue] }),
      ...(standsIn && { release: { service: run.name } }),
    },
  );
  const config = {
    ...given,
    isLocal: false,
    delays: { ...given.delays, checksRelease: false, isOnAppEngine: standsIn },
  };

  /** The library's warnings, which explain why a successful call left part of its work undone. */
  const warnings: { readonly delayId?: string; readonly reason?: string; readonly text: string }[] =
    [];
  const note = (fields: object, text: string) => void warnings.push({ ...fields, text });
  const log: Log = { debug() {}, info() {}, warn: note, error: note };
  let duplicates = 0;
  const meter: Meter = {
    record: (name) => void (name === 'ptk.dedup.duplicates' && duplicates++),
    // Never collect gauges. Only the holder of a lease reports them, and doctor must not take that
    // lease from the running services.
    observe: () => () => {},
  };
  const runtime = openRuntime(config, { ...clients, log, meter });
  const { streams, deadLetters } = operatorOf(runtime);

  const handled: { readonly key: string; readonly message: Message }[] = [];
  const runsOf = (start: string) => handled.filter(({ key }) => key.startsWith(start));
  const handle = async (message: Message) => {
    const key = message.attributes[attribute.key] ?? '';
    handled.push({ key, message });
    return key === names.poison
      ? deadLetter('malformed', 'a probe of pubsub-toolkit doctor')
      : undefined;
  };
  const text = 'a probe of pubsub-toolkit doctor';
  const send = (key: string, more: object = {}) =>
    runtime.publish(topic, [{ key, text, ...more }], undefined);

  const expectKeys = (start: string, expected: readonly string[]) => {
    const keys = runsOf(start).map(({ key }) => key);
    if (keys.join() !== expected.join())
      throw new Error(
        `the handler ran for ${keys.join(', ')}, and should have for ${expected.join(', ')}`,
      );
  };

  /** @throws the reason why the library could not create or delete the task of a delayed message */
  const requireTask = (id: string) => {
    const failure = warnings.find(({ delayId }) => delayId === id);
    if (failure) throw new Error(failure.reason ?? failure.text);
  };
  const entryOf = async (id: string) => {
    const { nowMs, stored } = await (await runtime.store()).delays.look(ledgerKeyOf(id));
    if (!stored) throw new Error('the delayed message is not in the ledger');
    const [task] = taskNamesOf(stored.record, nowMs);
    return { record: stored.record, nowMs, task: task ? `${task.queue}/tasks/${task.id}` : '' };
  };

  let standIn: Promise<ReleaseServer> | undefined;
  let [hasStoodIn, hasCreatedTask] = [false, false];
  const serveOwnRelease = () => {
    const { release } = runtime.delays;
    const noting = (...call: Parameters<typeof release>) => {
      hasStoodIn = true;
      return release(...call);
    };
    const listener = Object.assign(noting, { fetch: release.fetch });
    // Register as a standby under this run's name, so that doctor gets no other service's tasks.
    standIn ??= serveReleases(runtime, listener, {
      queues: config.delays.queues,
      service: run.name,
      standby: true,
    });
    return standIn;
  };

  /**
   * Delays a test message that only its task can release: the task runs at once, and the message is
   * not due for hours, so no worker or scheduled call hides a release service that fails.
   * @returns how long before the due time the task runs
   */
  const sendWithEarlyTask = async (): Promise<number> => {
    const [parts] = await Promise.all([runtime.delays.services(), runtime.delays.client()]);
    const earlyMs = farDelayMs - delayMs;
    const schedule: Scheduler['schedule'] = (task) =>
      parts.scheduler.schedule({ ...task, scheduledForMs: task.scheduledForMs - earlyMs });
    const scheduler = { ...parts.scheduler, schedule };
    await createDelayClient({ ...parts, scheduler, finalTopic: run.topic }).schedule(
      { key: names.delayed, data: text },
      { id: names.delayed, inMs: farDelayMs },
    );
    return earlyMs;
  };

  /**
   * Delays a test message without a queue. Unless a worker is faster, doctor publishes that message
   * itself, and no other.
   */
  const delayWithoutTask = async (until: Until): Promise<CheckResult> => {
    await send(names.delayed, { id: names.delayed, delayMs });
    hasCreatedTask = true;
    const { release } = await runtime.delays.taskCalls();
    return until('the delayed message was not published', async () => {
      const { record, nowMs } = await entryOf(names.delayed);
      if (record.state === 'fired') {
        const by = hasStoodIn ? 'doctor itself, as no worker was faster' : 'a worker';
        return (
          runsOf(names.delayed).length > 0 &&
          passed('delay', `a delayed message waited in the database, and was published by ${by}`)
        );
      }
      if (nowMs < record.dueAtMs + workersFirstMs) return undefined;
      const body = encodeTask({ ...taskBodyOf(record), scheduledForMs: record.dueAtMs });
      const { kind } = await release({
        id: ledgerTaskId(record, 1),
        queue: shortName(record.queue),
        body: Buffer.from(body).toString(),
        attempt: 1,
      });
      hasStoodIn ||= kind === 'published';
      return undefined;
    });
  };

  return {
    hasCreatedTask: () => hasCreatedTask,
    lastWarning: () => warnings.findLast(({ reason }) => reason !== undefined),

    async subscribe(): Promise<void> {
      const consumer = {
        name: run.name,
        mode: 'lease',
        dedup: {},
        fifo: { startAt: 1, options: { holdMs: 0 } },
      } as const;
      await runtime.subscribe({ name: shortName(topic), topic, consumer, pull: {} }, handle);
    },

    async once(until: Until): Promise<CheckResult> {
      const [records, id] = [
        await runtime.records(),
        dedupIdOf({ consumer: run.name, key: names.once, round: 0 }),
      ];
      await send(names.once);
      await until(
        'the first message was not handled',
        async () => (await records.get(id))?.record.state === 'done',
      );
      const before = duplicates;
      await send(names.once);
      await until(
        'the second message has not arrived',
        () => duplicates > before || runsOf(names.once).length > 1,
      );
      expectKeys(names.once, [names.once]);
      return passed('once', 'one key was published twice, and handled once');
    },

    async inOrder(until: Until): Promise<CheckResult> {
      const keyOf = (sequence: number) => `${names.ordered}-${sequence}`;
      // `publish` would number the messages in order, so the sequence numbers are set by hand.
      const sendNumber = (sequence: number) => {
        const position = {
          [attribute.stream]: names.ordered,
          [attribute.epoch]: `${run.startedMs}`,
          [attribute.sequence]: `${sequence}`,
        };
        const attributes = { [attribute.key]: keyOf(sequence), ...position };
        return runtime.publisher.publish(run.topic, [{ data: Buffer.from(text), attributes }]);
      };
      const commands = await streams.commands(run.name);
      await sendNumber(3);
      await sendNumber(2);
      await until(
        'the early messages were not parked',
        async () =>
          runsOf(names.ordered).length > 0 || (await commands.status(names.ordered)).parked >= 2,
      );
      await sendNumber(1);
      await until('not all three messages were handled', () => runsOf(names.ordered).length >= 3);
      expectKeys(names.ordered, [1, 2, 3].map(keyOf));
      return passed('in order', 'sequence numbers 3, 2, 1 were handled as 1, 2, 3');
    },

    async transaction(until: Until): Promise<CheckResult> {
      const messages = [
        { key: names.committed, stream: names.committed, text },
        { key: names.unordered, text },
      ];
      // Use the toolkit's internal transaction. On Firestore, the transaction API for users would
      // leave an extra document (a commit receipt) that the cleanup cannot find.
      await (await runtime.store()).transaction((transaction) =>
        runtime.publish(topic, messages, transaction),
      );
      await runtime.flush();
      await until('the messages have not left the outbox', () =>
        messages.every(({ key }) => runsOf(key).length > 0),
      );
      return passed(
        'transaction',
        'two messages were committed, published from the outbox, and handled',
      );
    },

    async delay(until: Until): Promise<CheckResult> {
      if (needsNoTask) return delayWithoutTask(until);
      if (standsIn) await serveOwnRelease();
      const earlyMs = await sendWithEarlyTask();
      hasCreatedTask = true;
      const { task, record: first } = await entryOf(names.delayed);
      const dueAtMs = first.dueAtMs - earlyMs;
      const probe = {
        release: config.delays.release,
        queue: first.queue,
        topic,
        isOwnTopic: run.hasOwnTopic,
      };
      const [followUp] = followUpsOf(first, config.delays.queues, dueAtMs).map(
        ({ queue, id }) => `${queue}/tasks/${id}`,
      );
      const awaited =
        'the release service has not published the message (with roles/cloudtasks.viewer doctor can show its response)';
      return until(awaited, async () => {
        const { record } = await entryOf(names.delayed);
        const [arrived] = runsOf(names.delayed);
        if (arrived && record.state === 'fired') {
          const lateMs = Math.round((arrived.message.publishTimeMs ?? dueAtMs) - dueAtMs);
          const by = hasStoodIn
            ? 'doctor itself, as no release service is configured,'
            : 'the release service';
          return passed(
            'delay',
            `${by} published a delayed message ${lateMs} ms after its due time`,
          );
        }
        if (record.state === 'fired') return undefined;
        const state = await readTask(live, task);
        if ('unchecked' in state) return undefined;
        const later = state.value || !followUp ? undefined : await readTask(live, followUp);
        if (later && 'unchecked' in later) return undefined;
        // Read the message's record after its task, so that the record shows what the failed
        // attempt wrote. Once publishing has begun, the record never returns to `pending`.
        const latest = await entryOf(names.delayed);
        const { state: now } = latest.record;
        const releasing = { ...probe, hasClaimed: now === 'releasing' };
        if (now === 'fired') return undefined;
        if (later?.value) return decideGivenUp(place, releasing);
        if (!state.value)
          return now === 'pending' && latest.task === task && decideEnded(releasing);
        // If the service rejects tasks, send a second test task to learn the reason.
        const refusal =
          now === 'pending' && isRefusal(httpStatusOf(state.value))
            ? await routes.askRelease(until, config.delays.release, first.queue)
            : undefined;
        return decideRelease(place, state.value, { ...releasing, refusal });
      });
    },

    async cancel(): Promise<CheckResult> {
      await send(names.cancelled, { id: names.cancelled, delayMs: farDelayMs });
      requireTask(names.cancelled);
      const { outcome } = await (await runtime.delays.client()).cancel(names.cancelled);
      requireTask(names.cancelled);
      const { record, task } = await entryOf(names.cancelled);
      if (outcome !== 'cancelled' || record.state !== 'cancelled')
        throw new Error(`cancel returned ${outcome}, and the message is ${record.state}`);
      if (needsNoTask) return passed('cancel', 'a delayed message was cancelled');
      if ('value' in (await told(place, () => admin.task(task))))
        throw new Error('the task of the cancelled message still exists');
      return passed('cancel', 'a delayed message was cancelled, and its task deleted');
    },

    async deadLetter(until: Until): Promise<CheckResult> {
      await send(names.poison);
      await until(
        'the message has not become a dead letter',
        async () =>
          (await deadLetters.count(
            selectionOf('doctor', { consumer: run.name, key: names.poison }),
          )) > 0,
      );
      return passed('dead letter', 'a rejected message was stored as a dead letter');
    },

    /** Waits for the calls in flight, after which nothing more is written. */
    async close(): Promise<void> {
      await (await standIn?.catch(() => undefined))?.close();
      await runtime.close();
    },
  };
}
