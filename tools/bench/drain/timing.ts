/** The end of one handler call. */
export type Call = {
  readonly ids: readonly number[];
  readonly atMs: number;
  /** The CPU time of the process since its previous handler call. */
  readonly cpuUs: number;
};

export const inTimeOrder = (calls: readonly Call[]): Call[] =>
  calls.toSorted((a, b) => a.atMs - b.atMs);

/**
 * The rate and the CPU time per message of all workers, after the messages that warm them up.
 * A message that is retried counts once.
 */
export function timingOf(calls: readonly Call[], messages: number, warmUpMessages: number) {
  const warmUp = new Set<number>();
  let [startMs, endMs, cpuUs] = [0, 0, 0];
  for (const call of inTimeOrder(calls)) {
    endMs = call.atMs;
    if (warmUp.size < warmUpMessages) {
      for (const id of call.ids) warmUp.add(id);
      startMs = call.atMs;
    } else cpuUs += call.cpuUs;
  }
  const measured = messages - warmUp.size;
  if (measured === 0) throw new Error('the warm-up took the whole backlog; raise --messages');
  return { perSecond: (1_000 * measured) / (endMs - startMs), cpuUs: cpuUs / measured };
}
