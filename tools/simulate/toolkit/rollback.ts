import type { Toolkit } from '../../../src/connect/api.ts';
import { isActive } from '../../../src/shared/delay/decide.ts';
import { ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import type { StoredEntry } from '../checks/releases.ts';
import type { Stage } from '../engine/environment.ts';
import type { Machine } from '../engine/machine.ts';
import { minute, startMs, type Troubles } from '../scenarios/basic/plan.ts';
import { runtimeOf } from './connect.ts';
import { currentLibrary } from './library.ts';

const patienceMs = 5 * minute;
const mostRepairs = 3;

export const isCurrent = ({ library }: Machine): boolean => library === currentLibrary;

/** `pubsub-toolkit delay repair`, with the version and the settings of a process. */
export const repairOn = async (toolkit: Toolkit): Promise<unknown> =>
  (await runtimeOf(toolkit).delays.commands()).repair();

/** Repairs only if none of the processes that may release an entry has the current version. */
export function repairIfRolledBack(
  processes: readonly { readonly machine: Machine; readonly toolkit: Toolkit }[],
): void {
  const alive = processes.filter(({ machine }) => machine.isAlive());
  const [first] = alive;
  if (first && !alive.some(({ machine }) => isCurrent(machine)))
    first.machine.here(() => void repairOn(first.toolkit).catch(() => {}));
}

/**
 * The upgrade step of a mixed run: 0.7.0 releases an entry of the current version only by its task,
 * so an operator repairs one that is overdue. An entry of 0.7.0 causes a repair only if the current
 * version has failed to release it, because 0.7.0 then no longer creates its missing task.
 */
export function repairAfterRollback(
  { documents, all, time, tell }: Stage,
  { release, troubledMs }: Troubles,
  machines: () => readonly Machine[],
  repair: (entry: StoredEntry, isLastTry: boolean) => void,
): void {
  if (!release) return;
  const generations = new Set<string>();
  const active = () => all<StoredEntry>('ptk-delays').filter(isActive);
  const check = (id: string, isLastTry: boolean) => {
    const entry = active().find((one) => one.id === id);
    if (!entry || entry.dueAt.toMillis() + patienceMs > time.nowMs()) return;
    tell(() => `an operator finds ${id} overdue`);
    repair(entry, isLastTry);
  };
  documents.onCommit('ptk-delays', () => {
    for (const { id, incarnation, generation, dueAt, failure } of active()) {
      const name = `${id} ${incarnation} ${generation} ${Boolean(failure)}`;
      if (generations.has(name)) continue;
      generations.add(name);
      const isWriter = ({ writes }: Machine) =>
        writes.some(
          ({ what, arrivesAtMs }) => arrivesAtMs === time.nowMs() && what.includes(ledgerKeyOf(id)),
        );
      if (!machines().filter(isCurrent).some(isWriter)) continue;
      const fromMs = Math.max(dueAt.toMillis(), startMs + troubledMs);
      for (let count = 1; count <= mostRepairs; count++)
        time.at(fromMs + count * patienceMs, () => check(id, count === mostRepairs));
    }
  });
}
