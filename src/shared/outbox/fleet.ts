import { jittered } from '../core/time.ts';
import { type SharedRecordParts, sharedRecords } from '../execution/scheduling/shared-records.ts';
import { planSweep, type RelayAlert, type RelayLease, standbyRules } from './decide.ts';

/** The keys of two records among the relay leases (**wire**, protocol 3.13). */
const scheduleKey = 'ptk-sweeps';
const alertKey = 'ptk-alert';

export type FleetParts = SharedRecordParts<RelayLease>;

/** What the relays of one database share: a schedule of sweeps, and alerts. No call rejects. */
export function createFleet(parts: FleetParts) {
  const { system } = parts;
  let id: string | undefined;
  const ownId = () => (id ??= system.randomId());
  const { update, watch } = sharedRecords(parts, ownId);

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
      const onNext = (record: RelayLease | undefined) => {
        const isNew = seenRev !== undefined && seenRev !== record?.rev;
        seenRev = record?.rev ?? 0;
        if (isNew && record?.alert && record.opId !== id) onAlert(record.alert);
      };
      return watch(alertKey, onNext);
    },
  };
}
