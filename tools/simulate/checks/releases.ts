import { isActive } from '../../../src/shared/delay/decide.ts';
import type { DelayRecord } from '../../../src/shared/delay/ledger.ts';
import type { Stage } from '../engine/environment.ts';
import { choicesOf } from '../engine/fault-plan.ts';
import type { Machine } from '../engine/machine.ts';
import { minute, startMs, type Troubles } from '../scenarios/basic/plan.ts';
import { each, type SimulatedPromise } from './guarantee.ts';

/** An entry of the ledger as Firestore holds it. */
export type StoredEntry = Omit<DelayRecord, 'dueAtMs'> & { readonly dueAt: { toMillis(): number } };

/** One generation of an entry. Times count from the start of the run. */
export interface Wait {
  readonly id: string;
  /** From then on, nothing excuses a further wait. */
  owedAtMs: number;
  /** When it was released, cancelled or replaced. Infinite until then. */
  endedAtMs: number;
  /** Whether a run has claimed it within the lease of another run, so that both publish. */
  isClaimedTwice: boolean;
}

/** By then, the processes that were killed or frozen are back, and their leases have ended. */
const recoveryMs = 2 * minute;
/** The interval of ticks, and the time that one takes. */
const lateMs = minute + 15_000;

/**
 * The probability that Cloud Tasks loses the task of an entry. 0.7.0 leaves such an entry to a
 * repair, so a mixed run loses none.
 */
export const taskLossOf = ({ seed, release }: Troubles): number =>
  release ? 0 : choicesOf(seed, 'task loss').pick(0, 0.5, 1);

/** Records how long each entry of the ledger waits. */
export function watchWaits({ documents, all, sinceMs }: Stage, plan: Troubles): readonly Wait[] {
  const waits: Wait[] = [];
  const calmAtMs = plan.troubledMs + recoveryMs;
  let open = new Map<string, { wait: Wait; entry: StoredEntry; writtenAtMs: number }>();
  documents.onCommit('ptk-delays', () => {
    const before = open;
    open = new Map();
    for (const entry of all<StoredEntry>('ptk-delays').filter(isActive)) {
      const { id, incarnation, generation, rev, state, runId, leaseMs, dueAt } = entry;
      const name = `${id} ${incarnation} ${generation}`;
      const owedAtMs = Math.max(dueAt.toMillis() - startMs, sinceMs(), calmAtMs);
      const known = before.get(name);
      const wait = known?.wait ?? {
        id,
        owedAtMs,
        endedAtMs: Number.POSITIVE_INFINITY,
        isClaimedTwice: false,
      };
      if (!known) waits.push(wait);
      const writtenAtMs = known?.entry.rev === rev ? known.writtenAtMs : sinceMs();
      if (known?.entry.runId && runId && runId !== known.entry.runId)
        wait.isClaimedTwice ||= sinceMs() < known.writtenAtMs + known.entry.leaseMs;
      // A release that a fault has hit keeps its lease or its back-off.
      if (state === 'releasing' && writtenAtMs < calmAtMs)
        wait.owedAtMs = Math.max(wait.owedAtMs, writtenAtMs + leaseMs);
      open.set(name, { wait, entry, writtenAtMs });
    }
    for (const [name, { wait }] of before) if (!open.has(name)) wait.endedAtMs = sinceMs();
  });
  return waits;
}

export const waitingIn = ({ all }: Pick<Stage, 'all'>): number =>
  all<DelayRecord>('ptk-delays').filter(isActive).length;

/** @param hasCpu whether a worker, a tick or a scheduled call exists */
export const releasePromise = <
  Outcome extends {
    readonly plan: Troubles;
    readonly waits: readonly Wait[];
    readonly machines: readonly Machine[];
  },
>(
  hasCpu: (plan: Outcome['plan']) => boolean = () => true,
): SimulatedPromise<Outcome> => ({
  row: 'A delayed message is released within about a minute, even if its task is lost',
  check({ plan, waits, machines }) {
    // A message can kill its process after the faults have ended.
    const stopsMs = machines.flatMap(({ stops }) => stops.map((atMs) => atMs - startMs));
    const isCalm = ({ owedAtMs }: Wait) =>
      !stopsMs.some((atMs) => atMs > owedAtMs - recoveryMs && atMs < owedAtMs + lateMs);
    return each(
      !plan.release && hasCpu(plan) ? waits.filter(isCalm) : [],
      ({ id, owedAtMs, endedAtMs }) =>
        endedAtMs > owedAtMs + lateMs &&
        `${id} was owed at ${owedAtMs / 1_000} s, and released at ${endedAtMs / 1_000} s`,
    );
  },
});
