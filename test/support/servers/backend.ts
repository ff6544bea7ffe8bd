import { expect, inject } from 'vitest';
import { realTime, type Time } from '../../../src/emulator/core/time.ts';
import { type Emulator, type EmulatorOptions, startEmulator } from '../../../src/entry/emulator.ts';
import { isOfficial, notRun } from '../runner/official.ts';

/** The emulated services that the deployables of a test file use. */
export type Backend = Pick<Emulator, 'env' | 'tasks' | 'appEngine' | 'faults' | 'close'> & {
  readonly pubsub: Pick<Emulator['pubsub'], 'address'>;
  readonly firestore: Pick<Emulator['firestore'], 'address'>;
  /** Skips the current test on Google's emulators, whose backlog cannot be inspected. */
  checkInspected(): void;
  /** Resolves once these subscriptions have no unacked messages. */
  untilEmpty(projectId: string, ...subscriptions: readonly [string, ...string[]]): Promise<void>;
  /**
   * A lease duration for deployables, so long that only `expireLeases` ends it. Google's emulators
   * have no adjustable clock, so with them the lease is short and expires in real time.
   */
  readonly leaseMs: number;
  /**
   * Moves the stores' clock forward by `leaseMs`.
   * @throws Error if the backend was given a `time` of its own
   */
  expireLeases(): void;
};

/** The longest ack deadline: a push is not repeated only because the machine is busy. */
export const longAckDeadline = { ackDeadlineSeconds: 600 } as const;

/** Resolves once these subscriptions have no unacked messages. */
export function untilAcked(
  { pubsub }: Pick<Emulator, 'pubsub'>,
  projectId: string,
  ...subscriptions: readonly [string, ...string[]]
): Promise<void> {
  const unacked = () =>
    subscriptions.map((name) => pubsub.backlog(`projects/${projectId}/subscriptions/${name}`));
  return expect.poll(unacked).toEqual(subscriptions.map(() => 0));
}

/** Real time that can jump forward. Timers that are already set keep their real duration. */
function skippingTime(): Time & { skip(ms: number): void } {
  const real = realTime();
  let aheadMs = 0;
  return {
    ...real,
    nowMs: () => real.nowMs() + aheadMs,
    at: (dueAtMs, run) => real.at(dueAtMs - aheadMs, run),
    skip(ms) {
      aheadMs += ms;
    },
  };
}

/**
 * Starts the embedded emulator. With `EMULATORS=official`, Pub/Sub and Firestore come from Google's
 * emulators, and only Cloud Tasks from the embedded emulator.
 */
export async function startBackend(options: EmulatorOptions = {}): Promise<Backend> {
  const time = skippingTime();
  const emulator = await startEmulator({ time, ...options });
  const leaseMs = isOfficial ? 4_000 : 600_000;
  if (!isOfficial)
    return {
      ...emulator,
      untilEmpty: (projectId, ...subscriptions) =>
        untilAcked(emulator, projectId, ...subscriptions),
      checkInspected: () => {},
      leaseMs,
      expireLeases() {
        if (options.time)
          throw new Error('this backend was given its own time; advance that instead');
        time.skip(leaseMs);
      },
    };
  const [pubsub, firestore] = [inject('googlePubsub'), inject('googleFirestore')];
  if (!pubsub || !firestore)
    throw new Error('EMULATORS is official, and Google’s emulators are not installed');
  return {
    env: { ...emulator.env, PUBSUB_EMULATOR_HOST: pubsub, FIRESTORE_EMULATOR_HOST: firestore },
    pubsub: { address: pubsub },
    firestore: { address: firestore },
    checkInspected: () => notRun('inspection'),
    untilEmpty: () => notRun('inspection'),
    leaseMs,
    expireLeases: () => {},
    tasks: emulator.tasks,
    appEngine: emulator.appEngine,
    get faults() {
      return notRun('faults');
    },
    close: emulator.close,
  };
}
