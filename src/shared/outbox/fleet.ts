import { coordinationIds, type LeaseFields, recordAccessor } from '../core/coordination.ts';
import { jittered } from '../core/time.ts';
import { type SharedRecordParts, sharedRecords } from '../execution/scheduling/shared-records.ts';
import { planSweep, type RelayAlert, type SweepSchedule, standbyRules } from './decide.ts';

/** The last alert of any relay (**wire**, protocol 3.13). */
type AlertRecord = LeaseFields & { readonly alert?: RelayAlert };

const keepMs = 86_400_000;
const sweepSchedule = recordAccessor<SweepSchedule>(coordinationIds.sweepSchedule, keepMs);
const relayAlert = recordAccessor<AlertRecord>(coordinationIds.relayAlert, keepMs);

/** What the relays of one database share: a schedule of sweeps, and alerts. No call rejects. */
export function createFleet(parts: SharedRecordParts) {
  const { system } = parts;
  let id: string | undefined;
  const ownId = () => (id ??= system.randomId());
  const { update, watch } = sharedRecords(parts, ownId);

  return {
    /** @returns how long this relay waits for its next sweep */
    async reserveSweep(): Promise<number> {
      let waitMs = 0;
      const isPlanned = await update(sweepSchedule, (current) => {
        const plan = planSweep(current, ownId());
        waitMs = plan.waitMs;
        return plan.reserves ? { restMs: waitMs } : undefined;
      });
      return isPlanned ? waitMs : jittered(system, standbyRules.sweepEveryMs);
    },

    /** Makes all other relays listen. A relay that stops also cancels every reservation. */
    async alert(alert: RelayAlert): Promise<void> {
      await Promise.all([
        alert !== 'failed' && update(sweepSchedule, (current) => current && { restMs: 0 }),
        update(relayAlert, () => ({ alert })),
      ]);
    },

    /**
     * Reports the alerts that other relays send from now on.
     * @returns a function that stops watching
     */
    watchAlerts(onAlert: (alert: RelayAlert) => void): () => void {
      let seenRev: number | undefined;
      const onNext = (record: AlertRecord | undefined) => {
        const isNew = seenRev !== undefined && seenRev !== record?.rev;
        seenRev = record?.rev ?? 0;
        if (isNew && record?.alert && record.opId !== id) onAlert(record.alert);
      };
      return watch(relayAlert, onNext);
    },
  };
}
