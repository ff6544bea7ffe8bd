import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { effectiveWithinMs } from '../../shared/fifo/directives/decide.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { pauseOf } from './decide-pause.ts';

/** A subscription, as the toolkit's emulator reports it. */
export type EmulatorSubscription = {
  /** Full names. */
  readonly name: string;
  readonly topic: string;
  readonly isPush: boolean;
  /** Unacked messages. */
  readonly backlog: number;
  readonly openPulls: number;
  /** Real time since a pull was open; 0 while one is. */
  readonly unpulledMs: number;
};

/** What the emulator knows of a registered subscription, without the delay of a heartbeat. */
export type Pulls = Pick<RegisteredSubscription, 'consumer' | 'name'> &
  Pick<EmulatorSubscription, 'backlog' | 'openPulls'> & {
    /** A worker should pull the subscription, and none does. */
    readonly isStopped: boolean;
  };

/** A worker that restarts, as in watch mode, is back within this time. */
export const restartMs = 10_000;

/** A registration has only the short name, and its subscription may be in another project. */
function subscriptionOf(
  { name, topic, service }: RegisteredSubscription,
  all: readonly EmulatorSubscription[],
): EmulatorSubscription | undefined {
  const named = all.filter(
    (one) => shortName(one.name) === name && (!topic || one.topic === topic),
  );
  const own = named.find((one) => one.name === fullSubscriptionName(name, service.project));
  return own ?? (topic && named.length === 1 ? named[0] : undefined);
}

/** Nothing pulls a push subscription or a paused one, and workers learn of a resume with a delay. */
export function decidePulls(
  registered: RegisteredSubscription,
  all: readonly EmulatorSubscription[],
  nowMs: number,
): Pulls | undefined {
  const found = subscriptionOf(registered, all);
  if (!found) return undefined;
  const { consumer, name, delivery, resumedAtMs } = registered;
  const { backlog, openPulls, isPush, unpulledMs } = found;
  const isResuming = resumedAtMs !== undefined && nowMs - resumedAtMs < effectiveWithinMs;
  const shouldPull = delivery === 'pull' && !isPush && !pauseOf(registered) && !isResuming;
  return { consumer, name, backlog, openPulls, isStopped: shouldPull && unpulledMs >= restartMs };
}

/** What is wrong with a stopped worker's subscription, as a clause. */
export const stoppedText = ({ backlog }: Pulls): string =>
  `no worker pulls it from the emulator, where ${backlog === 0 ? 'its backlog is empty' : backlog === 1 ? '1 message waits' : `${backlog} messages wait`}`;
