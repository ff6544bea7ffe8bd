import { followedIn } from '../retries/outcome.ts';
import { day } from '../retries/plan.ts';
import type { Outcome } from './outcome.ts';
import { isWoken, type Setup } from './plan.ts';

type Count = (outcome: Outcome) => number;

const retriesIf =
  (fits: (setup: Setup) => boolean): Count =>
  (outcome) =>
    fits(outcome.plan.setup) ? followedIn(outcome, 'waits').length : 0;

/** The situations that this scenario is meant to produce, each with a function that counts it. */
export const situations: Readonly<Record<string, Count>> = {
  'a retry runs with wake-ups and no schedule': retriesIf(
    ({ hasWakeUps, hasTicks }) => hasWakeUps && !hasTicks,
  ),
  'a retry runs with a schedule and no wake-ups': retriesIf(
    ({ hasWakeUps, hasTicks }) => hasTicks && !hasWakeUps,
  ),
  'a failed message runs again in a service that nothing wakes': (outcome) =>
    isWoken(outcome.plan.setup) ? 0 : followedIn(outcome, 'failed').length,
  'a retry runs in a service that gets events': retriesIf(({ form }) => form === 'event'),
  'a wake-up ends a wait of more than a day': (outcome) =>
    followedIn(outcome, 'waits').filter(({ run, next }) => next.beganAtMs - run.beganAtMs > day)
      .length,
  'a wake-up starts the service from zero': ({ requests }) =>
    requests.filter(({ kind, isFromZero }) => kind === 'wake-up' && isFromZero).length,
  'the platform gives up a request': ({ requests }) =>
    requests.filter(({ isAbandoned }) => isAbandoned).length,
  'a handler times out in a request': ({ runs }) => runs.filter(({ timedOut }) => timedOut).length,
  'a handler crashes its instance': ({ crashes }) => crashes.length,
  'SIGTERM comes during a request': ({ closes }) => closes.filter(({ wasBusy }) => wasBusy).length,
  'close takes more than 5 s': ({ closes }) =>
    closes.filter(({ tookMs = 0 }) => tookMs > 5_000).length,
  'a wake-up runs a retried dead letter': ({ plan, repaired }) =>
    plan.setup.hasTicks ? 0 : repaired.length,
  'without a schedule, a last tick removes copies': ({ lastTickAtMs }) =>
    Number(Number.isFinite(lastTickAtMs)),
  'without a schedule, a warning asks for a tick': ({ plan, ticksAskedAtMs }) =>
    plan.setup.hasTicks ? 0 : ticksAskedAtMs.length,
};
