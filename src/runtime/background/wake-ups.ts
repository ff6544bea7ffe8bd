import { BoundedCache } from '../../shared/core/bounded-cache.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { hash } from '../../shared/core/message.ts';
import type { TaskEndpoint } from '../../shared/core/ports.ts';
import { withStoreTimeouts } from '../../shared/core/time.ts';
import {
  type ExtraWakeUp,
  extraLimitOf,
  extraWakeUpsOf,
} from '../../shared/delay/decide-fan-out.ts';
import {
  checkTimeOf,
  type WakeUp,
  wakeBodyOf,
  wakeTimeOf,
} from '../../shared/delay/decide-wake-ups.ts';
import { taskQueueOf } from '../../shared/delay/tasks.ts';
import { allEnded } from '../../shared/execution/scheduling/request-driver.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { RuntimeDelays } from '../delays/delays.ts';
import type { WakeTimers } from './wake-timers.ts';

export type WakeUps = ReturnType<typeof createWakeUps>;

const clockTimeoutMs = 10_000;

/** What a wake-up needs of the runtime's delays. */
export type WakeDelays = Pick<RuntimeDelays<unknown>, 'services' | 'client'>;

type WakeParts = {
  readonly subscription: string;
  /** The receiver's own URL, if it is known. */
  readonly endpoint: () => Promise<TaskEndpoint | undefined>;
  readonly delays: WakeDelays;
  readonly timers: WakeTimers | undefined;
  /** Queues that are known to exist, to use in place of this process's own. */
  readonly queues?: readonly string[] | undefined;
};

/**
 * Creates the Cloud Tasks that call a receiver when its stored work is due: at its push endpoint,
 * or else at the release service.
 */
export function createWakeUps(
  context: RuntimeContext,
  { subscription, endpoint, delays, timers, queues: given }: WakeParts,
) {
  const { config, resources, log } = context;
  const { queues, hasQueue } = given ? { queues: given, hasQueue: true } : config.wakeUps;
  const hasFallback = 'url' in config.delays.release || config.isLocal;
  const created = new BoundedCache<number, Promise<boolean>>(1_000);
  // On an emulator this process stands in for App Engine, once it has opened its delays.
  const open = lazy<unknown>(() =>
    config.isLocal ? delays.client() : Promise.all((given ? [] : queues).map(resources.queue)),
  );

  /** The store knows its clock only from a response. */
  const retries = lazy(async () => {
    const store = (await context.store()).retries;
    await withStoreTimeouts(store, context.system.clock, clockTimeoutMs).nextDueAtMs({
      consumer: '',
      subscription: '',
    });
    return store;
  });
  const storeNowMs = async () => (await retries()).nowMs();

  const warnOfNone = lazy(async () => {
    const fix = hasQueue
      ? 'pass the endpoint option to receive'
      : 'pass queues to connect, or set TASK_QUEUES';
    log.warn(
      { subscription },
      `a stored retry runs only at the next tick after it is due: have a schedule call ptk.work; to have it run on time, ${fix}`,
    );
  });

  /**
   * A caller in another service needs a queue, and permission to read the subscription and to
   * create tasks. Otherwise the work waits for the receiver's next tick or timer.
   * @returns false if there is nothing to call
   */
  const create = async (
    wakeUp: Omit<WakeUp, 'subscription'>,
    ...salt: (string | number)[]
  ): Promise<boolean> => {
    const scheduledForMs = wakeUp.atMs;
    const callTo = await endpoint();
    if (!callTo && !hasFallback) return false;
    const [{ scheduler }] = await Promise.all([delays.services(), open()]);
    const name = ['wake', scheduler.ledgerLocation, subscription, callTo?.url, scheduledForMs];
    const id = hash(JSON.stringify([...name, ...salt]));
    const body = Buffer.from(wakeBodyOf({ subscription, ...wakeUp }));
    await scheduler.schedule({
      queue: taskQueueOf(id, queues),
      id,
      scheduledForMs,
      body,
      ...(callTo && { callTo }),
    });
    return true;
  };

  const ensure = async (
    dueAtOf: (nowMs: number) => number,
    isNameUsed = false,
  ): Promise<boolean> => {
    if (!hasQueue && !timers) return false;
    const nowMs = await storeNowMs();
    const atMs = wakeTimeOf(dueAtOf(nowMs), nowMs);
    timers?.at(atMs, nowMs);
    if (!hasQueue) return false;
    if (isNameUsed) return create({ atMs }, context.system.randomId());
    const creating = created.getOrInsertComputed(atMs, () => create({ atMs }));
    // Protection: a wake-up that could not be created is tried again.
    creating.catch(() => created.delete(atMs));
    return creating;
  };

  /** A failure is not retried, because the next round replaces the task. */
  const triedExtras = new BoundedCache<string, true>(2_000);
  const createExtra = async (wakeUp: ExtraWakeUp): Promise<void> => {
    const name = `${wakeUp.atMs} ${wakeUp.extra}`;
    if (triedExtras.get(name)) return;
    triedExtras.set(name, true);
    await create(wakeUp, wakeUp.extra);
  };

  const fanOut = async (parent: ExtraWakeUp | undefined, waiting: number): Promise<void> => {
    if (!hasQueue || waiting === 0) return;
    await open();
    const limit = extraLimitOf(queues.map(resources.dispatchLimit), !config.preset.isFunction);
    const extras = extraWakeUpsOf(parent, Math.min(waiting, limit), await storeNowMs());
    await allEnded(extras.map(createExtra));
  };

  return {
    /** Asks for more requests, because this many due records wait for a slot. It never rejects. */
    fanOut: (parent: ExtraWakeUp | undefined, waiting: number): Promise<void> =>
      fanOut(parent, waiting).catch(
        logFailure(log, 'warn', 'extra wake-up not created; fewer instances run the backlog', {
          subscription,
        }),
      ),
    /** Whether a task can reach a receiver without an endpoint, through the release service. */
    hasFallback,
    nowMs: storeNowMs,
    /** Call it after the work is stored. @throws SERVICE_UNAVAILABLE, REFUSED, NOT_FOUND */
    async at(dueAtMs: number): Promise<void> {
      if (!(await ensure(() => dueAtMs)) && !timers) await warnOfNone();
    },
    /** Like `at`, for work that does not need to be on time, and without the warning. */
    next: async (dueAtMs: number, isNameUsed: boolean): Promise<void> =>
      void (await ensure(() => dueAtMs, isNameUsed)),
    /** For work that is due. @returns whether a wake-up or a timer follows */
    now: async (): Promise<boolean> => (await ensure(() => 0)) || timers !== undefined,
    /** Like `now`, for a process whose own timers have stopped. @returns whether a task follows */
    anyInstance: (): Promise<boolean> => ensure(() => 0),
    /** For a caller whose work is done, and which must not fail just because the wake-up failed. */
    orNextTick: (waking: Promise<void>): Promise<void> =>
      waking.catch(
        logFailure(log, 'error', 'wake-up not created; the next tick finishes what is left', {
          subscription,
        }),
      ),
    /** Schedules a pass to look for unfinished work soon. */
    check: async (): Promise<void> => void (await ensure(checkTimeOf)),
  };
}
