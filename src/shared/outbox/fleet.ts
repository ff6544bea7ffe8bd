import { textOf } from '../core/errors.ts';
import type { Log, RecordStore, Stored, System } from '../core/ports.ts';
import { refuseUnreadable, versionOrAbsent } from '../core/records.ts';
import { jittered, withTimeout } from '../core/time.ts';
import { planSweep, type RelayAlert, type RelayLease, standbyRules } from './decide.ts';
import type { WatchRelayLease } from './store.ts';

/** The keys of two records among the relay leases (**wire**, protocol 3.13). */
const scheduleKey = 'ptk-sweeps';
const alertKey = 'ptk-alert';

const keepMs = 86_400_000;
const writeTries = 3;
/** Both records only save time or reads, so neither a sweep nor `close` waits long for them. */
const timeoutMs = 1_000;

export type FleetParts = {
  readonly leases: RecordStore<RelayLease>;
  readonly watchLease?: WatchRelayLease | undefined;
  readonly system: System;
  readonly log: Log;
};

/** What the relays of one database share: a schedule of sweeps, and alerts. No call rejects. */
export function createFleet({ leases, watchLease, system, log }: FleetParts) {
  let id: string | undefined;
  const ownId = () => (id ??= system.randomId());

  /**
   * @param change returns the fields to write, if any
   * @returns whether it succeeded
   */
  const update = (
    key: string,
    change: (current: Stored<RelayLease> | undefined) => Partial<RelayLease> | undefined,
  ): Promise<boolean> => {
    const write = async () => {
      let current = await leases.get(key);
      for (let tries = 0; tries < writeTries; tries++) {
        if (current) refuseUnreadable(current.record, `the record ${key}`);
        const fields = change(current);
        if (!fields) return true;
        const rev = (current?.record.rev ?? 0) + 1;
        const record = { v: 1, rev, runId: '', opId: ownId(), leaseMs: 0, ...fields } as const;
        const put = await leases.put(key, record, versionOrAbsent(current), keepMs);
        if ('version' in put) return true;
        current = put.conflict;
      }
      return false;
    };
    return withTimeout(system.clock, timeoutMs, key, write()).catch((error: unknown) => {
      log.debug({ key, reason: textOf(error) }, 'shared relay record not updated');
      return false;
    });
  };

  return {
    /** @returns how long this relay waits for its next sweep */
    async reserveSweep(): Promise<number> {
      let waitMs = 0;
      const isPlanned = await update(scheduleKey, (current) => {
        const plan = planSweep(current, ownId());
        waitMs = plan.waitMs;
        return plan.reserves ? { restMs: waitMs } : undefined;
      });
      return isPlanned ? waitMs : jittered(system, standbyRules.sweepEveryMs);
    },

    /** Makes all other relays listen. A relay that stops also cancels every reservation. */
    async alert(alert: RelayAlert): Promise<void> {
      await Promise.all([
        alert !== 'failed' && update(scheduleKey, (current) => current && { restMs: 0 }),
        update(alertKey, () => ({ alert })),
      ]);
    },

    /**
     * Reports the alerts that other relays send from now on.
     * @returns a function that stops watching
     */
    watchAlerts(onAlert: (alert: RelayAlert) => void): () => void {
      let seenRev: number | undefined;
      let stop: (() => void) | undefined;
      const onNext = (record: RelayLease | undefined) => {
        const isNew = seenRev !== undefined && seenRev !== record?.rev;
        seenRev = record?.rev ?? 0;
        if (isNew && record?.alert && record.opId !== id) onAlert(record.alert);
      };
      const onError = (error: unknown) => {
        log.debug({ reason: textOf(error) }, 'relay alerts not watched');
        stop?.();
        stop = system.clock.after(standbyRules.longestWaitMs, open);
      };
      const open = () => {
        stop = watchLease?.(alertKey, onNext, onError);
      };
      open();
      return () => stop?.();
    },
  };
}
