import { answerProbeAt } from '../../shared/backends/transports/route-probes.ts';
import { allEnded, type Pass } from '../../shared/execution/scheduling/request-driver.ts';
import type { RunningSubscription } from '../consume/subscription.ts';
import type { RuntimeContext } from '../context/context.ts';
import { type CallerCheck, type HttpHandler, httpHandlerOf } from '../context/http.ts';

/** The result of one `tick`. */
export type Tick = {
  /** The number of outbox messages published, plus delayed messages that no task has released. */
  readonly published: number;
  /** The number of Cloud Tasks created that this process had failed to create before. */
  readonly tasksCreated: number;
  /** The number of stored retries, dead letter retries and stream timers that receivers ran. */
  readonly retries: number;
  /** The number of parked messages that receivers ran. */
  readonly parked: number;
  /**
   * The number of publish requests, task creations and stored retries that an error interrupted.
   * They will be retried.
   */
  readonly failed: number;
  /** True if the pass was cut short, so another tick may find more work. */
  readonly more: boolean;
};

/**
 * One pass of all background work. Each part runs even if another fails.
 * @throws the first failure
 */
export async function tick(
  shared: Promise<Pass>,
  subscriptions: Iterable<RunningSubscription>,
): Promise<Tick> {
  // Protection: a tick runs the stored work of receivers.
  const passes = [...subscriptions].flatMap((one) => (one.work ? one.tick() : []));
  const results = (await allEnded([shared, ...passes])).flat();
  const total = { published: 0, tasksCreated: 0, retries: 0, parked: 0, failed: 0, more: false };
  for (const { counts, done, failed, more } of results) {
    if (counts) total[counts] += done;
    total.failed += failed;
    total.more ||= more;
  }
  return total;
}

/** The handler that a schedule calls. */
export const workHandlerOf = (
  { log }: Pick<RuntimeContext, 'log'>,
  checkCaller: CallerCheck,
  run: () => Promise<Tick>,
): HttpHandler =>
  httpHandlerOf(
    async (call) =>
      answerProbeAt(call.headers, { kind: 'work' }) ??
      (await checkCaller(call)) ?? {
        status: 200,
        type: 'application/json',
        text: JSON.stringify(await run()),
      },
    {
      log,
      logText: 'tick failed',
      answerText: 'the background work failed; see the log',
    },
  );
