import {
  refuseUnreadable,
  type StoreParts,
  settledGet,
  settledPut,
  versionOrAbsent,
} from '../../core/records.ts';
import { changeDirective } from '../../fifo/directives/store.ts';
import { markKeepMs, type RemovalMark, type Removed, withRemoved } from './decide.ts';

// Every function throws STORE_UNAVAILABLE and RECORD_UNREADABLE, and is safe to repeat.

export type MarkParts = StoreParts<RemovalMark>;

export async function readMark(parts: MarkParts, id: string) {
  const current = await settledGet(parts, id);
  if (current) refuseUnreadable(current.record, 'the mark of a removed message');
  return current;
}

export async function writeMark(parts: MarkParts, id: string, removed: Removed): Promise<void> {
  for (;;) {
    const current = await readMark(parts, id);
    const mark = withRemoved(current?.record, removed, parts.system.randomId());
    if (
      (await settledPut(parts, id, mark, versionOrAbsent(current), markKeepMs)).kind === 'applied'
    )
      return;
  }
}

/** Makes the workers of a subscription read the marks of messages that were published by a time. */
export const announceMarks = (parts: MarkParts, subscription: string, untilMs: number) =>
  changeDirective(parts, subscription, (directive) => ({
    ...directive,
    removedUntilMs: Math.max(directive.removedUntilMs ?? 0, Math.ceil(untilMs)),
  }));
