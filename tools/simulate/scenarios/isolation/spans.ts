/** A stretch of time. */
export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

export const overlap = (one: Span, other: Span): boolean =>
  one.fromMs <= other.untilMs && other.fromMs <= one.untilMs;

/** The times at which at least `least` of the spans overlap. */
export function coveredBy(spans: readonly Span[], least = 1): Span[] {
  const edges = spans
    .flatMap(({ fromMs, untilMs }) => [
      { atMs: fromMs, change: 1 },
      { atMs: untilMs, change: -1 },
    ])
    .toSorted((one, other) => one.atMs - other.atMs || other.change - one.change);
  const covered: Span[] = [];
  let [depth, fromMs] = [0, 0];
  for (const { atMs, change } of edges) {
    depth += change;
    if (change > 0 && depth === least) fromMs = atMs;
    if (change < 0 && depth === least - 1) covered.push({ fromMs, untilMs: atMs });
  }
  return covered;
}

/** How much of a wait none of the spans covers. */
export const uncoveredMs = ({ fromMs, untilMs }: Span, spans: readonly Span[]): number =>
  coveredBy(spans).reduce(
    (leftMs, span) =>
      leftMs - Math.max(Math.min(span.untilMs, untilMs) - Math.max(span.fromMs, fromMs), 0),
    untilMs - fromMs,
  );

/** The times that both lists cover. */
export const intersectionOf = (one: readonly Span[], other: readonly Span[]): Span[] =>
  coveredBy([...coveredBy(one), ...coveredBy(other)], 2);

/** The times that the spans cover, and the breaks between them of up to `breakMs`. */
export const bridged = (spans: readonly Span[], breakMs: number): Span[] =>
  coveredBy(spans.map(({ fromMs, untilMs }) => ({ fromMs, untilMs: untilMs + breakMs }))).map(
    ({ fromMs, untilMs }) => ({ fromMs, untilMs: untilMs - breakMs }),
  );

/** The parts of `whole` that none of the spans covers. */
export function without(whole: Span, spans: readonly Span[]): Span[] {
  const covered = coveredBy(spans.filter((span) => overlap(span, whole)));
  return [whole.fromMs, ...covered.map(({ untilMs }) => untilMs)]
    .map((fromMs, index) => ({ fromMs, untilMs: covered[index]?.fromMs ?? whole.untilMs }))
    .filter(({ fromMs, untilMs }) => fromMs < untilMs);
}
