import { fork } from 'node:child_process';
import { once } from 'node:events';
import { system, withTimeout } from '../../../src/shared/core/time.ts';
import { onExit } from '../../../tools/scripts/servers/on-exit.ts';
import type { Sources } from '../../../tools/simulate/planting/plant.ts';
import { hangMs } from '../../support/time/until.ts';
import type { Commands } from '../worker/commands.ts';
import type { Request, Response } from '../worker/main.ts';

export type Worker = ReturnType<typeof forkWorker>;

/** @param planted the sources with a planted bug, which the worker loads instead of the files */
export function forkWorker(name: string, env: NodeJS.ProcessEnv, planted: Sources = new Map()) {
  const child = fork(
    new URL('../worker/main.ts', import.meta.url),
    [name, JSON.stringify([...planted])],
    {
      env: {
        NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
        METADATA_SERVER_DETECTION: 'none',
        ...env,
      },
      serialization: 'advanced',
    },
  );
  // The worker must be killed explicitly: if it is frozen, it would not notice that its parent
  // process has ended.
  const kill = () => void child.kill('SIGKILL');
  const exited = once(child, 'exit').finally(onExit(kill));
  const pending = new Map<number, (result: unknown) => void>();
  child.on('message', ({ id, result }: Response) => {
    pending.get(id)?.(result);
    pending.delete(id);
  });
  let requests = 0;
  let state: 'running' | 'frozen' | 'killed' = 'running';

  return {
    name,
    state: () => state,
    /** @throws Error if the worker crashes or hangs */
    call<Name extends keyof Commands>(command: Name, ...args: Parameters<Commands[Name]>) {
      const id = ++requests;
      const response = new Promise<unknown>((resolve, reject) => {
        pending.set(id, resolve);
        child.send(
          { id, name: command, args } satisfies Request,
          (error) => error && reject(error),
        );
        void exited.then(([code, signal]) =>
          reject(new Error(`${name} ended with ${code ?? signal}`)),
        );
      }) as Promise<Awaited<ReturnType<Commands[Name]>>>;
      return withTimeout(system.clock, 2 * hangMs, `${command} in ${name}`, response);
    },
    freeze(): void {
      state = 'frozen';
      child.kill('SIGSTOP');
    },
    thaw(): void {
      state = 'running';
      child.kill('SIGCONT');
    },
    async kill(): Promise<void> {
      state = 'killed';
      kill();
      await exited;
    },
  };
}
