const signals = ['SIGINT', 'SIGTERM'] as const;

/** The first signal lets the work end cleanly. A second ends the process. */
export async function untilInterrupted<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interrupted = new AbortController();
  const stop = () => {
    for (const signal of signals) process.off(signal, stop);
    interrupted.abort();
  };
  for (const signal of signals) process.on(signal, stop);
  return work(interrupted.signal).finally(stop);
}
