/** A line that `sink.py` prints. */
export type Call = {
  readonly id: string;
  readonly route: string;
  readonly group: string;
  readonly position: number;
  readonly hasKey: boolean;
  readonly answer: number | 'disconnect' | 'hang';
  readonly path: string;
  readonly idempotencyKey: string;
  readonly attempt: number;
  readonly atMs: number;
  readonly dueAtMs: number;
};

/** The calls that break the sink's contract. Only a kill may repeat a call that succeeded. */
export function violationsIn(calls: readonly Call[], killedAtMs: number, restartedAtMs: number) {
  return [...Map.groupBy(calls, ({ group }) => group).values()].flatMap((group) =>
    group.flatMap((call, index) => {
      const earlier = group.slice(0, index);
      const previous = earlier.findLast(({ id }) => id === call.id);
      const spansKill = previous && previous.atMs < restartedAtMs && call.atMs > killedAtMs;
      const violations = {
        'repeated without a kill': previous?.answer === 204 && !spansKill,
        'out of order': earlier.some(({ position }) => position > call.position),
        early: call.atMs < call.dueAtMs,
        'on the wrong route': (call.path === '/refunds') !== (call.route === 'refunds'),
        'wrong Idempotency-Key': call.hasKey
          ? call.idempotencyKey !== encodeURIComponent(call.id)
          : earlier.some(
              (other) => (other.id === call.id) !== (other.idempotencyKey === call.idempotencyKey),
            ),
        'wrong attempt number': !(call.attempt > (spansKill ? 0 : (previous?.attempt ?? 0))),
      };
      return Object.entries(violations).flatMap(([violation, isFound]) =>
        isFound ? [{ violation, call, previous }] : [],
      );
    }),
  );
}
