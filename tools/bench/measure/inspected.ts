import type { CpuProfile } from './cpu-profile.ts';

export type Inspected = {
  start(): Promise<void>;
  /** Stops profiling, and returns the profile. */
  stop(): Promise<CpuProfile>;
  /** Heap and buffers once the garbage is collected, in MiB. */
  heldMb(): Promise<number>;
  close(): void;
};

type Answer = {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: { readonly message: string };
};

/**
 * Connects to the profiler of another process, which was started with `--inspect=PORT`. The profile
 * excludes that process's earlier work.
 */
export async function inspected(port: number): Promise<Inspected> {
  const answer = await fetch(`http://127.0.0.1:${port}/json/list`);
  const [target] = (await answer.json()) as { readonly webSocketDebuggerUrl: string }[];
  const socket = new WebSocket(target?.webSocketDebuggerUrl ?? '');
  await new Promise((resolve, reject) => {
    socket.addEventListener('open', resolve);
    socket.addEventListener('error', reject);
  });
  let calls = 0;
  const call = (method: string) => {
    const id = ++calls;
    return new Promise<unknown>((resolve, reject) => {
      const onMessage = ({ data }: MessageEvent) => {
        const { id: answered, result, error }: Answer = JSON.parse(String(data));
        if (answered !== id) return;
        socket.removeEventListener('message', onMessage);
        if (error) reject(new Error(`${method}: ${error.message}`));
        else resolve(result);
      };
      socket.addEventListener('message', onMessage);
      socket.send(JSON.stringify({ id, method }));
    });
  };
  await call('Profiler.enable');
  return {
    start: async () => void (await call('Profiler.start')),
    stop: async () => ((await call('Profiler.stop')) as { readonly profile: CpuProfile }).profile,
    async heldMb() {
      await call('HeapProfiler.collectGarbage');
      const { usedSize, backingStorageSize } = (await call('Runtime.getHeapUsage')) as Record<
        'usedSize' | 'backingStorageSize',
        number
      >;
      return (usedSize + backingStorageSize) / 2 ** 20;
    },
    close: () => socket.close(),
  };
}
