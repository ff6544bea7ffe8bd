import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import type { Transfer } from './bank.ts';

type Answer = { id: string; isAccepted: boolean };

/**
 * Starts a worker process. It ends when this process does.
 * @param onCrash called if it ends without having been killed
 */
async function startWorker(env: NodeJS.ProcessEnv, onCrash: (error: Error) => void) {
  const child: ChildProcess = fork(new URL('./worker.ts', import.meta.url), { env });
  const waiting = new Map<string, (isAccepted: boolean) => void>();
  const exited = new Promise<void>((resolve) => {
    child.once('exit', (code, signal) => {
      if (!child.killed) onCrash(new Error(`a worker ended by itself with ${code ?? signal}`));
      for (const answer of waiting.values()) answer(false);
      resolve();
    });
  });
  await once(child, 'message');
  child.on('message', ({ id, isAccepted }: Answer) => waiting.get(id)?.(isAccepted));
  return {
    /**
     * `false` says nothing about the transfer: it may have committed just before the worker died.
     */
    request: (transfer: Transfer) =>
      new Promise<boolean>((resolve) => {
        waiting.set(transfer.id, resolve);
        child.send(transfer, (error) => error && resolve(false));
      }).finally(() => waiting.delete(transfer.id)),
    kill: () => (child.kill('SIGKILL') ? exited : Promise.resolve()),
  };
}

/** Workers behind a load balancer. */
export function startWorkers(
  count: number,
  env: NodeJS.ProcessEnv,
  onCrash: (error: Error) => void,
) {
  const workers = Array.from({ length: count }, () => startWorker(env, onCrash));
  let turn = 0;
  return {
    /** Asks one worker after the other until one has accepted the transfer. */
    async request(transfer: Transfer): Promise<void> {
      for (let isAccepted = false; !isAccepted; )
        isAccepted = (await (await workers[turn++ % count])?.request(transfer)) ?? false;
    },
    /** Kills a worker with SIGKILL, and starts another in its place. */
    async replace(index: number): Promise<void> {
      const old = await workers[index];
      workers[index] = Promise.resolve(old?.kill()).then(() => startWorker(env, onCrash));
      await workers[index];
    },
    stop: () => Promise.all(workers.map(async (worker) => (await worker).kill())),
  };
}
