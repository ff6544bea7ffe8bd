import { type CoordinationParts, recordAccessor } from '../../core/coordination.ts';
import { refuseUnreadable, versionOrAbsent } from '../../core/records.ts';
import { changeDirective } from '../../fifo/directives/store.ts';
import { type RemovalMark, type Removed, withRemoved } from './decide.ts';

// Every function throws STORE_UNAVAILABLE and RECORD_UNREADABLE, and is safe to repeat.

/** Pub/Sub retains a message for at most 31 days. */
const keepMs = 32 * 86_400_000;
const markAt = (id: string) => recordAccessor<RemovalMark>(id, keepMs);

export async function readMark(parts: CoordinationParts, id: string) {
  const current = await markAt(id).settledGet(parts);
  if (current) refuseUnreadable(current.record, 'the mark of a removed message');
  return current;
}

export async function writeMark(
  parts: CoordinationParts,
  id: string,
  removed: Removed,
): Promise<void> {
  for (;;) {
    const current = await readMark(parts, id);
    const mark = withRemoved(current?.record, removed, parts.system.randomId());
    const put = await markAt(id).settledPut(parts, mark, versionOrAbsent(current));
    if (put.kind === 'applied') return;
  }
}

/** Makes the workers of a subscription read the marks of messages that were published by a time. */
export const announceMarks = (parts: CoordinationParts, subscription: string, untilMs: number) =>
  changeDirective(parts, subscription, (directive) => ({
    ...directive,
    removedUntilMs: Math.max(directive.removedUntilMs ?? 0, Math.ceil(untilMs)),
  }));
