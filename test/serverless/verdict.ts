export type Planned = {
  key: string;
  stream?: string;
  position: number;
  deliverAt?: number;
  sends: boolean;
};
export type Effect = { key: string; position: number; atMs: number };
export type Run = { run: string; attempt: number; atMs: number };

/** The service's `retry.minMs`. */
const backOffMs = 1_500;

/**
 * Compares the planned messages with what the handlers did.
 * @param sent the keys of the messages whose handler called `send`, and whose sent message arrived
 */
export function verdictOf(
  planned: readonly Planned[],
  effects: readonly Effect[],
  runs: readonly Run[],
  sent: ReadonlySet<string>,
) {
  const effectsOf = Map.groupBy(effects, ({ key }) => key);
  const count = (isWrong: (message: Planned, own: readonly Effect[]) => unknown) =>
    planned.filter((message) => isWrong(message, effectsOf.get(message.key) ?? [])).length;
  const runsOf = Map.groupBy(runs, ({ run }) => run);
  const isRetriedEarly = (own: readonly Run[] = []) => {
    const firstMs = Math.min(...own.filter(({ attempt }) => attempt === 1).map(({ atMs }) => atMs));
    return (
      Number.isFinite(firstMs) &&
      own.some(({ attempt, atMs }) => attempt > 1 && atMs < firstMs + backOffMs)
    );
  };
  return {
    lost: count(({ key, sends }, own) => own.length === 0 || (sends && !sent.has(key))),
    duplicated: count((_, own) => own.length > 1),
    outOfOrder: count(
      ({ stream, position }, [first]) =>
        stream !== undefined && first && first.position !== position,
    ),
    early: count(
      ({ key, deliverAt = 0 }, own) =>
        own.some(({ atMs }) => atMs < deliverAt) || isRetriedEarly(runsOf.get(key)),
    ),
  };
}
