import { exponentialBackOff } from '../../core/back-off.ts';
import { coordinationIds, recordAccessor } from '../../core/coordination.ts';
import { logFailure } from '../../core/log-failure.ts';
import { hash } from '../../core/message.ts';
import type { Log, Revised, System } from '../../core/ports.ts';
import { isReadable } from '../../core/records.ts';
import { jittered } from '../../core/time.ts';
import {
  type Duty,
  type DutyChange,
  decideChange,
  dutyIn,
  standbyTimes,
  withChanges,
} from './decide-duty.ts';
import { type SharedRecordParts, sharedRecords } from './shared-records.ts';

/** A store need report only the writes that have an `alert` (**wire**, protocol 8.10). */
type RosterRecord = Revised & {
  readonly v?: 1;
  readonly alert?: string;
  readonly duties?: readonly Duty[];
};

/** A stable fleet does not write the roster, and must not lose it. */
const rosterRecord = recordAccessor<RosterRecord>(coordinationIds.roster, 400 * 86_400_000);

type RosterStore = Pick<SharedRecordParts, 'leases' | 'watchLease'>;

/**
 * A process's view of the record that lists the members of every duty. All its runners share one
 * listener, and their changes share writes.
 */
export type Roster = ReturnType<typeof createRoster>;

/** The subscriptions that a process starts within this time share a write. It doubles with each write. */
const gatherMs = 200;

const dutiesOf = (record: RosterRecord | undefined): readonly Duty[] =>
  record && isReadable(record) && Array.isArray(record.duties)
    ? record.duties.filter((duty) => Array.isArray(duty?.members))
    : [];

/** @param open may stay pending while there is no database. Without a store, the process works alone */
export function createRoster(
  open: () => Promise<RosterStore | undefined>,
  system: System,
  log: Log,
) {
  const { clock } = system;
  const observers = new Set<() => void>();
  let processId: string | undefined;
  const ownId = () => (processId ??= system.randomId());
  let joined = 0;
  let isLongLived = false;
  let records: ReturnType<typeof sharedRecords> | undefined;
  let stopWatch: (() => void) | undefined;
  /** Absent while the record is not watched. */
  let known: { readonly rev: number; readonly duties: readonly Duty[] } | undefined;
  const pending = new Map<DutyChange, (isDone: boolean) => void>();
  let writing = Promise.resolve();
  let writes = 0;
  let timer: { readonly atMs: number; cancel(): void } | undefined;

  const notify = () => {
    for (const observer of [...observers]) observer();
  };
  const learn = (record: RosterRecord | undefined) => {
    known = { rev: record?.rev ?? 0, duties: dutiesOf(record) };
    notify();
  };
  const forget = () => {
    known = undefined;
    notify();
  };

  const watch = async () => {
    const store = await open();
    if (!store || observers.size === 0 || stopWatch) return;
    records = sharedRecords({ ...store, system, log }, ownId);
    stopWatch = records.watch(rosterRecord, learn, forget);
  };

  const write = async () => {
    const [changes, waiting] = [[...pending.keys()], [...pending.values()]];
    pending.clear();
    let isDone = true;
    if (changes.length > 0 && (!known || withChanges(known.duties, changes))) {
      writes += 1;
      const updated = await records?.update(rosterRecord, (current) => {
        const duties = withChanges(dutiesOf(current?.record), changes);
        return duties && { alert: 'handover', duties };
      });
      if (known && updated?.record && updated.record.rev > known.rev) learn(updated.record);
      isDone = updated !== undefined;
    }
    for (const resolve of waiting) resolve(isDone);
  };

  const flush = () => {
    timer?.cancel();
    timer = undefined;
    writing = writing.then(write);
  };

  const flushWithin = (waitMs: number) => {
    const atMs = clock.monotonicMs() + waitMs;
    if (timer && timer.atMs <= atMs) return;
    timer?.cancel();
    timer = { atMs, cancel: clock.after(waitMs, flush) };
  };

  /** @returns whether the record has the change, or does not need it */
  const submit = (change: DutyChange): Promise<boolean> => {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    for (const [earlier, end] of pending)
      if (earlier.member === change.member && [earlier.kind, 'leave'].includes(change.kind)) {
        pending.delete(earlier);
        end(true);
      }
    pending.set(change, resolve);
    const { sweepEveryMs } = standbyTimes;
    if (change.kind === 'start') flushWithin(exponentialBackOff(writes, gatherMs, sweepEveryMs));
    else if (change.kind === 'fillVacancy') flushWithin(jittered(system, sweepEveryMs));
    else flush();
    return promise;
  };

  return {
    /** Only such a process becomes an owner by starting. Any other may be a script that soon exits. */
    markLongLived(): void {
      if (isLongLived) return;
      isLongLived = true;
      notify();
    },
    isLongLived: (): boolean => isLongLived,

    /**
     * Follows a duty, and calls `onChange` whenever it may have changed.
     * @param name the same in all processes that can run the same records
     * @returns one runner's part in the duty
     */
    join(name: readonly string[], onChange: () => void) {
      const id = hash(JSON.stringify(name)).slice(0, 12);
      const own = { id, member: hash(`${ownId()} ${++joined}`).slice(0, 8) };
      const duty = () => known && dutyIn(known.duties, id);
      observers.add(onChange);
      watch().catch(logFailure(log, 'debug', 'roster not opened'));
      return {
        /** The ids of the duty and of this member. */
        own,
        /** `undefined` while it is unknown. */
        duty,
        /**
         * Sends no request for a change that does not apply to the known duty.
         * @returns whether the record has the change, or does not need it
         */
        async change(change: DutyChange): Promise<boolean> {
          const current = duty();
          return current && decideChange(current, change) ? submit(change) : true;
        },
        async leave(): Promise<void> {
          observers.delete(onChange);
          await submit({ ...own, kind: 'leave' });
          if (observers.size > 0) return;
          stopWatch?.();
          stopWatch = undefined;
          known = undefined;
        },
      };
    },
  };
}
