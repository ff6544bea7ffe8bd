import {
  type CoordinationParts,
  coordinationIds,
  recordAccessor,
} from '../../core/coordination.ts';
import { refuseUnreadable, versionOrAbsent } from '../../core/records.ts';
import {
  type Directive,
  type DirectivesRecord,
  directivesIn,
  isSameDirective,
  noDirective,
} from './decide.ts';

export const directivesRecord = recordAccessor<DirectivesRecord>(
  coordinationIds.directives,
  'forever',
);

/**
 * Changes the directive of one subscription, and leaves the others as they are. An empty directive
 * is removed.
 * @param change also receives the store's time, or the local time if there is no record yet
 * @returns the new directive; `undefined` if nothing has changed
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function changeDirective(
  parts: CoordinationParts,
  name: string,
  change: (directive: Directive, nowMs: number) => Directive,
): Promise<Directive | undefined> {
  for (;;) {
    const current = await directivesRecord.settledGet(parts);
    if (current) refuseUnreadable(current.record, 'the record of paused subscriptions');
    const all = new Map(directivesIn(current?.record));
    const before = all.get(name) ?? noDirective;
    const after = change(before, Math.floor(current?.nowMs ?? parts.system.clock.nowMs()));
    if (isSameDirective(before, after)) return undefined;
    if (Object.keys(after).length > 0) all.set(name, after);
    else all.delete(name);
    const record: DirectivesRecord = {
      v: 1,
      rev: (current?.record.rev ?? 0) + 1,
      runId: '',
      opId: parts.system.randomId(),
      leaseMs: 0,
      subscriptions: [...all].map(([one, directive]) => ({ ...directive, name: one })),
    };
    const expected = versionOrAbsent(current);
    const put = await directivesRecord.settledPut(parts, record, expected);
    if (put.kind === 'applied') return after;
  }
}
