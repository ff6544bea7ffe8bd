import type { RunningSubscription } from '../consume/subscription.ts';
import type { Context } from '../context/context.ts';
import { type HttpHandler, httpHandlerOf } from '../context/http.ts';
import type { CallerCheck } from '../transports/caller-auth.ts';
import type { BackgroundPass } from './background.ts';

/** The result of one `tick`. */
export type Tick = {
  /** The number of outbox messages published, plus delayed messages published without a queue. */
  readonly published: number;
  /** The number of missing Cloud Tasks created for delayed messages. */
  readonly tasksCreated: number;
  /** The number of stored retries, dead letter retries and stream timers that receivers ran. */
  readonly retries: number;
  /** The number of parked messages that receivers ran. */
  readonly parked: number;
  /** The number of publish requests and task creations that failed and will be retried. */
  readonly failed: number;
  /** True if a receiver ran out of time, so another tick may find more work. */
  readonly more: boolean;
};

/** One pass of all background work. Each part runs even if another fails. @throws the first failure */
export async function tick(shared: Promise<BackgroundPass | undefined>, subscriptions: Iterable<RunningSubscription>): Promise<Tick> {
  // Protection: a tick runs the stored work of receivers.
  const passes = [...subscriptions].flatMap((one) => (one.work && !one.work.isPaused() ? one.tick() : []));
  await Promise.allSettled([shared, ...passes]);
  const [relay, ...done] = await Promise.all([shared, ...passes]);
  const sum = (name: 'retries' | 'parked') => done.reduce((total, pass) => total + (pass?.[name] ?? 0), 0);
  return {
    published: relay?.published ?? 0,
    tasksCreated: relay?.tasks?.created ?? 0,
    retries: sum('retries'),
    parked: sum('parked'),
    failed: (relay?.failed ?? 0) + (relay?.tasks?.failed ?? 0),
    more: done.some((pass) => pass?.isCutShort),
  };
}

/** The handler that a schedule calls. */
export const workHandlerOf = ({ log }: Pick<Context, 'log'>, checkCaller: CallerCheck, run: () => Promise<Tick>): HttpHandler =>
  httpHandlerOf(async (call) => (await checkCaller(call)) ?? { status: 200, type: 'application/json', text: JSON.stringify(await run()) }, {
    log,
    logText: 'tick failed',
    answerText: 'the background work failed; see the log',
  });
