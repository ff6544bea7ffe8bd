import type { Backlog } from './backlog.ts';
import { type Call, inTimeOrder } from './timing.ts';

/** @throws unless the store has exactly one row for each message */
export function verifyRows({ name, messages }: Backlog, ids: readonly number[]): void {
  const distinct = new Set(ids).size;
  if (ids.length !== messages || distinct !== messages)
    throw new Error(`${name} wrote ${ids.length} rows for ${distinct} of ${messages} messages`);
}

/** @throws unless the last attempt of each message followed that of its predecessor */
export function verifyOrder({ name, streams }: Backlog, calls: readonly Call[]): void {
  const attempts = inTimeOrder(calls).flatMap(({ ids }) => ids);
  const lastTurns = new Map(attempts.map((id, turn) => [id, turn]));
  for (const [id, turn] of lastTurns)
    if (turn < (lastTurns.get(id - streams) ?? 0))
      throw new Error(`${name} ran message ${id} out of order`);
}
