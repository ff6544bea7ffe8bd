import type { LayerParts } from '../../shared/core/delivery.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Meter } from '../../shared/core/ports.ts';
import {
  createExecutor,
  type Executor,
  type ExecutorOptions,
  type Jobs,
  type UserHandler,
} from '../../shared/execution/executor.ts';
import type { Job } from '../../shared/execution/job.ts';

/** An executor that records how long its handler runs, and how old messages are when they are done. */
export function timedExecutor(
  parts: LayerParts & { readonly meter: Meter },
  handler: UserHandler,
  options: ExecutorOptions,
): Executor {
  const { consumer, meter } = parts;
  const { clock } = parts.system;
  const { trace, track } = options;
  const startedAtMs = new WeakMap<Jobs, number>();
  // A function may not be told its subscription.
  const attributesOf = ({ message }: Job) => ({
    consumer,
    subscription: options.subscription || shortName(message.subscription),
  });

  const executor = createExecutor(parts, handler, {
    ...options,
    // `trace` begins too early: before validation and the rate limit.
    track(jobs, call) {
      startedAtMs.set(jobs, clock.monotonicMs());
      return track ? track(jobs, call) : call();
    },
    // `track` may never end, whereas `trace` ends at the handler's deadline.
    async trace(jobs, run) {
      const outcomes = await (trace ? trace(jobs, run) : run());
      const sinceMs = startedAtMs.get(jobs);
      if (sinceMs === undefined) return outcomes;
      startedAtMs.delete(jobs);
      const outcome = outcomes.find(({ kind }) => kind !== 'done')?.kind ?? 'done';
      const attributes = { ...attributesOf(jobs[0]), outcome };
      meter.record('ptk.handler.duration', attributes, clock.monotonicMs() - sinceMs);
      return outcomes;
    },
  });

  return {
    ...executor,
    // A transaction may call its handler several times, but an attempt is reported once.
    report(outcome, next, batch) {
      executor.report(outcome, next, batch);
      const { kind, job } = outcome;
      if (kind !== 'done' || batch || job?.message.publishTimeMs === undefined) return;
      const latencyMs = Math.max(clock.nowMs() - job.message.publishTimeMs, 0);
      meter.record('ptk.message.latency', attributesOf(job), latencyMs);
    },
  };
}
