import { connect } from 'node:net';
import { freePort } from '../../../../tools/scripts/servers/processes.ts';
import { type NodeProcess, type NodeProgram, startNode } from '../../processes/node-process.ts';
import { until } from '../../time/until.ts';

export type EndSignal = 'SIGTERM' | 'SIGKILL';

/** How an instance ended. */
export type Exit = {
  readonly instance: number;
  /**
   * `asked`: by `endRandom` or `endAll`. `itself`: the process ended without a signal from the
   * host.
   */
  readonly cause: 'idle' | 'asked' | 'itself';
  /** The first signal that the host sent. */
  readonly sent: EndSignal | undefined;
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** The time from the host's first signal to the end of the process. */
  readonly tookMs: number;
  /**
   * Whether the process was still running at the end of the grace period after SIGTERM, and got
   * SIGKILL.
   */
  readonly overran: boolean;
};

export type InstanceState = 'starting' | 'serving' | 'frozen' | 'ending';

export type InstancePlan = NodeProgram & {
  readonly id: number;
  readonly idleMs: number;
  readonly graceMs: number;
  onLine(line: string): void;
};

export type Instance = {
  readonly id: number;
  readonly exited: Promise<Exit>;
  state(): InstanceState;
  requests(): number;
  /**
   * Unfreezes the instance, and keeps it running until `request` settles.
   * @throws Error if the process ends before it listens on its port
   */
  serve<Answer>(request: (port: number) => Promise<Answer>): Promise<Answer>;
  end(signal: EndSignal, cause: Exit['cause']): Promise<Exit>;
};

/**
 * Starts a process that is frozen whenever it has no request, except during its startup and after
 * SIGTERM.
 */
export function startInstance({ id, idleMs, graceMs, onLine, ...program }: InstancePlan): Instance {
  let state: InstanceState = 'starting';
  let requests = 0;
  let running: NodeProcess | undefined;
  let ending:
    | { readonly cause: Exit['cause']; readonly sent: EndSignal; readonly atMs: number }
    | undefined;
  let overran = false;
  let timer: NodeJS.Timeout | undefined;
  const send = (signal: NodeJS.Signals) => void running?.child.kill(signal);

  const spawned = freePort().then((port) => {
    running = startNode({ ...program, env: { ...program.env, PORT: String(port) } }, onLine);
    return { port, ended: running.ended };
  });
  const exited = spawned.then(async ({ ended }): Promise<Exit> => {
    const { code, signal } = await ended;
    state = 'ending';
    clearTimeout(timer);
    const tookMs = ending ? performance.now() - ending.atMs : 0;
    return {
      instance: id,
      cause: ending?.cause ?? 'itself',
      sent: ending?.sent,
      code,
      signal,
      tookMs,
      overran,
    };
  });
  const listening = spawned.then(async ({ port }) => {
    await until(`instance ${id} listens`, () => state === 'ending' || accepts(port));
    if (state === 'ending') throw new Error(`instance ${id} ended before it listened`);
    state = 'serving';
    return port;
  });
  listening.catch(() => (state === 'starting' ? end('SIGKILL', 'asked') : exited));

  const end: Instance['end'] = async (signal, cause) => {
    state = 'ending';
    await spawned;
    if (signal === 'SIGKILL') send(signal);
    if (ending || running?.child.exitCode !== null || running.child.signalCode !== null)
      return exited;
    ending = { cause, sent: signal, atMs: performance.now() };
    clearTimeout(timer);
    if (signal === 'SIGKILL') return exited;
    send('SIGCONT');
    send('SIGTERM');
    timer = setTimeout(() => {
      overran = true;
      send('SIGKILL');
    }, graceMs);
    return exited;
  };
  const thaw = () => {
    clearTimeout(timer);
    state = 'serving';
    send('SIGCONT');
  };
  const freeze = () => {
    state = 'frozen';
    send('SIGSTOP');
    if (Number.isFinite(idleMs)) timer = setTimeout(() => void end('SIGTERM', 'idle'), idleMs);
  };
  return {
    id,
    exited,
    state: () => state,
    requests: () => requests,
    async serve(request) {
      requests += 1;
      if (state === 'frozen') thaw();
      try {
        return await request(await listening);
      } finally {
        requests -= 1;
        if (requests === 0 && state === 'serving') freeze();
      }
    },
    end,
  };
}

/** Whether the port accepts a TCP connection, which is Cloud Run's default startup probe. */
const accepts = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });
