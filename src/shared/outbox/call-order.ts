import { isPermanentPublishError } from './publishing.ts';

/** Publishes some messages of one call, and returns the outcome of each. */
export type PublishRun<T> = () => readonly Promise<T>[];

type Step = {
  /** The step starts after all earlier steps that name one of these, such as a stream. */
  readonly queues: readonly unknown[];
  /**
   * Identifies a pipeline that preserves order itself, so the step need not wait for earlier steps
   * of that pipeline to finish.
   */
  readonly pipeline: string | undefined;
};

type Waiting = Step & {
  /** Set once the step is ready. */
  start?: () => Promise<unknown>;
  reject(error: unknown): void;
};
type Queue = { readonly waiting: Waiting[]; running: number; pipeline: Step['pipeline'] };

/**
 * Runs steps in the order in which they were added, however long each takes to get ready. After a
 * retryable failure, the steps queued behind it fail too, or they would overtake the retry. A
 * permanently rejected message blocks nothing.
 *
 * @returns a function that enqueues a step immediately and resolves to the outcomes of its messages
 */
export function createCallOrder() {
  const queues = new Map<unknown, Queue>();

  const mayStart = (step: Waiting): boolean =>
    step.queues.every((name) => {
      const queue = queues.get(name);
      return (
        queue?.waiting[0] === step &&
        (queue.running === 0 || (step.pipeline !== undefined && queue.pipeline === step.pipeline))
      );
    });

  const start = async (step: Waiting): Promise<void> => {
    const held = step.queues.flatMap((name) => queues.get(name) ?? []);
    for (const queue of held) {
      queue.waiting.shift();
      queue.running += 1;
      queue.pipeline = step.pipeline;
    }
    await step.start?.();
    for (const queue of held) queue.running -= 1;
    advance(step.queues);
  };

  const advance = (changed: readonly unknown[]): void => {
    const names = [...changed];
    for (const name of names) {
      const queue = queues.get(name);
      const step = queue?.waiting[0];
      if (!step && queue?.running === 0) queues.delete(name);
      if (!step?.start || !mayStart(step)) continue;
      void start(step);
      names.push(...step.queues);
    }
  };

  /** Fails the steps given, and all that wait behind them. */
  const fail = (steps: readonly Waiting[], error: unknown): void => {
    const failed = new Set(steps);
    for (const step of failed) {
      step.reject(error);
      for (const name of step.queues) {
        const waiting = queues.get(name)?.waiting ?? [];
        const index = waiting.indexOf(step);
        if (index !== -1) for (const behind of waiting.splice(index)) failed.add(behind);
      }
    }
    advance([...failed].flatMap((step) => step.queues));
  };

  return <T>(
    ready: Promise<PublishRun<T>>,
    { queues: names, pipeline }: Step,
  ): Promise<PromiseSettledResult<T>[]> => {
    if (names.length === 0) return ready.then((run) => Promise.allSettled(run()));
    const { promise, resolve, reject } = Promise.withResolvers<PromiseSettledResult<T>[]>();
    const step: Waiting = { queues: [...new Set(names)], pipeline, reject };
    for (const name of step.queues) {
      const queue = queues.getOrInsertComputed(name, () => ({ waiting: [], running: 0, pipeline }));
      queue.waiting.push(step);
    }
    const failBehind = (error: unknown) => {
      if (isPermanentPublishError(error)) return;
      const next = step.queues.flatMap((name) => queues.get(name)?.waiting[0] ?? []);
      fail(next, error);
    };
    ready.then(
      (run) => {
        step.start = () => {
          const outcomes = run();
          for (const outcome of outcomes) outcome.catch(failBehind);
          return Promise.allSettled(outcomes).then(resolve);
        };
        advance(step.queues);
      },
      (error: unknown) => fail([step], error),
    );
    return promise;
  };
}
