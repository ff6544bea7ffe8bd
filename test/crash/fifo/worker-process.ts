import { type Worker as AnyWorker, startWorkerProcess } from '../worker-process.ts';
import type { Line, WorkerPlan } from './plan.ts';

export type Worker = AnyWorker<Line> & {
  /** Where it takes pushes. */
  readonly url: string;
  /** Calls `rest`, `skipTo` or `advanceTo` of its `ProcessTime`. */
  tell(what: 'rest' | 'skip' | 'advance', nowMs: number): Promise<void>;
};

export async function startWorker(
  plan: WorkerPlan,
  env: Readonly<Record<string, string>>,
): Promise<Worker> {
  const worker = await startWorkerProcess<Line>({
    name: plan.name,
    script: new URL('./worker.ts', import.meta.url),
    plan,
    env,
  });
  const ready = worker.lines.find((line) => line.said === 'ready');
  const url = ready?.said === 'ready' ? ready.url : '';
  const tell: Worker['tell'] = async (what, nowMs) => {
    try {
      await (await fetch(`${url}${what}`, { method: 'POST', body: String(nowMs) })).arrayBuffer();
    } catch (cause) {
      const failure = worker.lines.find((line) => line.said === 'failed');
      throw new Error(`worker ${plan.name} did not answer "${what}": ${failure?.reason ?? cause}`, {
        cause,
      });
    }
  };
  return { ...worker, url, tell };
}
