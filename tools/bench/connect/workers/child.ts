import { fork } from 'node:child_process';
import { once } from 'node:events';

// Calls to the functions of a child process, one at a time.

type Api = Record<string, (argument: never) => unknown>;

export type Child<Served extends Api> = {
  call<Name extends keyof Served>(
    name: Name,
    ...args: Parameters<Served[Name]>
  ): Promise<Awaited<ReturnType<Served[Name]>>>;
  stop(): Promise<void>;
};

/** Starts a module that calls `serve`. Calls reject once the process has exited. */
export async function startChild<Served extends Api>(module: URL): Promise<Child<Served>> {
  const child = fork(module);
  const exited = once(child, 'exit');
  const reply = async () => {
    const failure = exited.then(([code, signal]) => {
      throw new Error(`${module.pathname} exited with ${code ?? signal}`);
    });
    const [{ result }] = await Promise.race([once(child, 'message'), failure]);
    return result;
  };
  await reply();
  return {
    call(name, ...args) {
      child.send({ name, args });
      return reply();
    },
    async stop() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

/** Serves the functions to the parent process. A function that throws ends this process. */
export function serve(api: Api): void {
  process.on('message', async ({ name, args }: { name: string; args: [never] }) =>
    process.send?.({ result: await api[name]?.(...args) }),
  );
  process.on('disconnect', () => process.exit());
  process.send?.({});
}
