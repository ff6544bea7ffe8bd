import type { Finding } from '../book.ts';
import type { Effect, Journal } from './journal.ts';
import type { Cell } from './plan.ts';

/** A message that is out of order or early also counts as lost, as in the other crash tests. */
export type Verdict = {
  readonly findings: readonly Finding[];
  readonly outOfOrder: number;
  readonly early: number;
};

/**
 * Compares the effects of a cell with what was promised: each once, in the order of its stream, and
 * not before it is due.
 * @param mayOutliveLeases the database was away for so long that a finished handler may have lost
 * its lease
 */
export function judge(
  cell: Cell,
  journal: Journal,
  effects: readonly Effect[],
  mayOutliveLeases: boolean,
): Verdict {
  const promised = new Map(journal.read('promise').map((body) => [body.key, body]));
  const byKey = Map.groupBy(effects, ({ key }) => key);
  const aborted = new Set(journal.read('aborted').map(({ call }) => call));
  const killedCall =
    cell.role === 'worker killed'
      ? effects.findLast(({ worker }) => worker === 'victim')?.call
      : undefined;
  /**
   * The manual allows a repeat only outside a transaction, after a kill between effect and record,
   * or after a lost lease.
   */
  const mayRepeat = ({ call }: Effect) =>
    call !== undefined && (call === killedCall || aborted.has(call) || mayOutliveLeases);

  const lost = [...promised.keys()]
    .filter((key) => !byKey.has(key))
    .map((key) => `"${key}" had no effect`);
  const stuck = journal.read('stuck').map(({ text }) => text);
  const repeated = [...byKey].flatMap(([key, made]) => {
    if (!promised.has(key)) return [`"${key}" had an effect, but its transaction was rolled back`];
    return made.slice(0, -1).every(mayRepeat)
      ? []
      : [`"${key}" had ${made.length} effects, by ${made.map(({ worker }) => worker).join(', ')}`];
  });

  const outOfOrder: string[] = [];
  const last = new Map<string, { readonly n: number; readonly call: string | undefined }>();
  for (const { key, call } of effects) {
    const { stream, n } = promised.get(key) ?? {};
    if (stream === undefined || n === undefined) continue;
    const before = last.get(stream) ?? { n: 0, call: undefined };
    // A repeated batch starts again at its first number.
    const isOfLastCall =
      before.call !== undefined && byKey.get(key)?.some((effect) => effect.call === before.call);
    if (n > before.n + 1 || (n < before.n && !isOfLastCall))
      outOfOrder.push(`"${key}" came after number ${before.n}`);
    last.set(stream, { n, call });
  }

  const dues = journal.read('due');
  const early = effects.flatMap(({ key, atMs }) => {
    const times = dues.filter((due) => due.key === key).map((due) => due.atMs);
    return times.length > 0 && atMs < Math.min(...times)
      ? [`"${key}" came ${Math.ceil(Math.min(...times) - atMs)} ms early`]
      : [];
  });

  const findings = [
    ...[...lost, ...outOfOrder, ...early, ...stuck].map(
      (text) => ({ kind: 'lost', text }) as const,
    ),
    ...repeated.map((text) => ({ kind: 'repeated', text }) as const),
  ];
  return { findings, outOfOrder: outOfOrder.length, early: early.length };
}
