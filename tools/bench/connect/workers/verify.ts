export type Sent = {
  readonly stream: string;
  /** The position in the stream, from 0. */
  readonly index: number;
  readonly sentMs: number;
  readonly handlerMs: number;
};

export type Handled = Sent & { readonly startMs: number; readonly endMs: number };

/**
 * @param sent the number of messages in each stream
 * @throws unless each message ran once, and started after its predecessor had ended
 */
export function verify(sent: ReadonlyMap<string, number>, handled: readonly Handled[]): void {
  const last = new Map<string, Handled>();
  const countOf = (stream: string) => (last.get(stream)?.index ?? -1) + 1;
  for (const run of handled.toSorted((a, b) => a.startMs - b.startMs)) {
    const message = `message ${run.index} of ${run.stream}`;
    if (run.index < countOf(run.stream)) throw new Error(`${message} ran twice`);
    if (run.index > countOf(run.stream)) throw new Error(`${message} ran out of order`);
    if (run.startMs < (last.get(run.stream)?.endMs ?? 0))
      throw new Error(`${message} overlapped its predecessor`);
    last.set(run.stream, run);
  }
  for (const [stream, count] of sent)
    if (countOf(stream) !== count)
      throw new Error(`${countOf(stream)} of ${count} messages of ${stream} ran`);
}
