const signals = ['SIGINT', 'SIGTERM'] as const;

/**
 * Runs `work` with an abort signal. The first interrupt aborts the signal, so that the work can end
 * cleanly. A second interrupt ends the process.
 */
export async function untilInterrupted<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interrupted = new AbortController();
  const stop = () => {
    for (const signal of signals) process.off(signal, stop);
    interrupted.abort();
  };
  for (const signal of signals) process.on(signal, stop);
  return work(interrupted.signal).finally(stop);
}
