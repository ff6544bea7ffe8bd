import type {
  KeyStoreKind,
  Registration,
  ServiceFacts,
} from '../../shared/backends/store/services.ts';
import { textOf } from '../../shared/core/errors.ts';
import { fullTopicName } from '../../shared/core/message.ts';
import { hasSink, shortName } from '../../shared/core/names.ts';
import { readOptions } from '../../shared/core/options.ts';
import type { Log } from '../../shared/core/ports.ts';
import { waitAtMost } from '../../shared/core/time.ts';
import { toolkitVersion } from '../../shared/core/version.ts';
import type { ReleaseTarget } from '../../shared/delay/tasks.ts';
import { type FifoParts, fifoOptions } from '../../shared/fifo/options.ts';
import type { WorkerActivity } from '../../shared/registry/activity.ts';
import { registrationKeyOf, renewalGroupOf } from '../../shared/registry/decide.ts';
import { createRenewal, type Renewal, type RenewalParts } from '../../shared/registry/renewal.ts';
import type { Config } from '../config/config.ts';
import type { KnownSubscription } from './resources.ts';

/** Checking whether a renewal is due costs no request. */
const checkEveryMs = 60_000;
/** How long `close`, a tick or `settled` waits for a renewal. */
const patienceMs = 1_000;

type Handled = {
  readonly name: string;
  readonly delivery: 'pull' | 'push';
  readonly consumer: {
    readonly name: string;
    readonly mode: 'lease' | 'inbox' | 'off';
    readonly fifo?: Partial<Pick<FifoParts, 'startAt' | 'options'>> | undefined;
  };
  readonly dedupTtlMs: number;
  readonly activity?: WorkerActivity | undefined;
  readonly known?: Pick<KnownSubscription, 'topic' | 'deadLetterTopic'> | undefined;
};

/**
 * Records in the store what this process does, for commands and the console. No message waits for
 * it, and it never throws. A timer renews the records only while a subscription is pulled, which
 * keeps the process alive anyway; otherwise requests and calls do.
 */
export interface OwnRegistration {
  /** Registers a subscription. @returns a function to call when the subscription is closed */
  handles(subscription: Handled): () => void;
  /** Registers a publisher. Call it with each publish. */
  publishes(): void;
  /**
   * Registers the queues and their release target. Call it once this process creates or handles
   * tasks. A program that never does has no release target, whatever its defaults are.
   */
  delays(target: ReleaseTarget): void;
  /** A heartbeat: starts the renewals that are due. */
  touch(): void;
  /** Like `touch`, but waits briefly for the renewals. For requests that no message depends on. */
  renewed(): Promise<void>;
  /** Starts no more renewals. A job that has just published still gets its record written. */
  close(): Promise<void>;
}

export function createRegistration(
  config: Config,
  { store, system, log, beforeReplacing }: Omit<RenewalParts, 'onFailure'> & { readonly log: Log },
): OwnRegistration {
  const { clock } = system;
  const { projectId, keyStore, delays, deadLetterTopic } = config;
  const renewals = new Map<string, Renewal & { readonly isPulled: boolean }>();
  const running = new Set<Promise<void>>();
  let group = renewalGroupOf([]);
  let cancelTimer: (() => void) | undefined;
  let isPublisher = false;
  let hasWarned = false;
  let isOff = !config.registers;

  const full = (topic: string | undefined) => (topic ? fullTopicName(topic, projectId) : '');
  const service: ServiceFacts = {
    ...config.service,
    version: toolkitVersion,
    project: projectId,
    queues: hasSink(config.service.program) ? config.wakeUps.queues : delays.namedQueues,
    deadLetterTopic: full(deadLetterTopic),
  };

  /**
   * Timeouts are normal in a process without CPU between requests, so a single failure logs no
   * warning.
   */
  const onFailure = (error: unknown, isRepeated: boolean): void => {
    const level = isRepeated && !hasWarned ? 'warn' : 'debug';
    hasWarned ||= isRepeated;
    log[level](
      { reason: textOf(error) },
      'service not registered; commands and the console may need flags to find it',
    );
  };

  const touch = (): void => {
    if (isOff) return;
    const first = renewals.get(group.firstKey);
    const isLeftToOther = first?.isLeftToOther(group.id);
    // Records that are written at the same moment share a request.
    const isGroupDue = first?.isWriteDue() ?? false;
    for (const one of renewals.values()) {
      const isKeptByOther = isLeftToOther && one !== first && one.isPulled && one.isRegistered();
      if (isKeptByOther && !one.isReportDue()) continue;
      const renewal = one.renew(one === first ? group.id : '', isGroupDue && one.isPulled);
      if (!renewal || running.has(renewal)) continue;
      running.add(renewal);
      void renewal.then(() => {
        running.delete(renewal);
        if ((isLeftToOther && !first?.isLeftToOther(group.id)) || one.isReportDue()) touch();
      });
    }
  };

  const regroup = (): void => {
    group = renewalGroupOf([...renewals].flatMap(([key, { isPulled }]) => (isPulled ? key : [])));
  };

  const setTimer = (): void => {
    cancelTimer?.();
    const isPulling = !isOff && [...renewals.values()].some(({ isPulled }) => isPulled);
    cancelTimer = isPulling
      ? clock.after(checkEveryMs, () => {
          touch();
          setTimer();
        })
      : undefined;
  };

  /** @returns a function that ends the renewals */
  const add = (
    role: Partial<Registration>,
    activity?: WorkerActivity,
    dedupTtlMs?: number,
  ): (() => void) => {
    const registration = { service, subscription: null, delays: null, ...role };
    const key = registrationKeyOf(registration);
    const own = {
      ...createRenewal(
        registration,
        { store, system, onFailure, beforeReplacing },
        activity,
        dedupTtlMs,
      ),
      isPulled: role.subscription?.delivery === 'pull',
    };
    renewals.set(key, own);
    activity?.onPauseChange(touch);
    regroup();
    touch();
    setTimer();
    return () => {
      own.hurry();
      if (own.isReportDue()) touch();
      if (renewals.get(key) === own) renewals.delete(key);
      regroup();
      setTimer();
    };
  };

  const ended = async (): Promise<void> => {
    // The renewal of a group's first record may start the others.
    const all = () => Promise.all(running);
    if (running.size > 0) await waitAtMost(clock, patienceMs, all().then(all));
  };

  const leaseKeys = typeof keyStore === 'object' ? 'custom' : (keyStore as KeyStoreKind);

  return {
    touch,
    renewed(): Promise<void> {
      touch();
      return ended();
    },
    handles({ name, delivery, consumer, known, activity, dedupTtlMs }: Handled): () => void {
      const { fifo } = consumer;
      const gapTimeoutMs = fifo
        ? readOptions(fifoOptions, fifo.options, config.tuning).gapTimeoutMs
        : null;
      const subscription = {
        consumer: consumer.name,
        name: shortName(name),
        topic: known?.topic ?? '',
        delivery,
        policyTopic: full(known?.deadLetterTopic),
        startAt: typeof fifo?.startAt === 'number' ? fifo.startAt : null,
        gapTimeoutMs,
        keys: consumer.mode === 'lease' ? leaseKeys : 'database',
        storesDeadLetters: config.preset.hasTicks || config.wakeUps.hasQueue,
      };
      return add({ subscription }, activity, dedupTtlMs);
    },
    publishes(): void {
      if (isPublisher) touch();
      else add({});
      isPublisher = true;
    },
    delays(target: ReleaseTarget): void {
      const release =
        'url' in target
          ? { url: target.url, account: target.account }
          : { service: target.service ?? '' };
      if (delays.hasQueue)
        add({ delays: { queues: delays.queues, drainingQueues: delays.drainingQueues, release } });
    },
    close(): Promise<void> {
      for (const one of renewals.values()) one.hurry();
      if ([...renewals.values()].some((one) => one.isReportDue())) touch();
      isOff = true;
      setTimer();
      return ended();
    },
  };
}
