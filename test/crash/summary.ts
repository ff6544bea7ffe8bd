import { titleOf } from './case.ts';
import { effectsIn, type Finding } from './checker.ts';
import type { Report } from './driver/trial.ts';
import type { CrashTest } from './figures.ts';
import { entriesOf } from './journal.ts';

export type ControlReport = Report & { readonly name: string; readonly breaks: Finding['kind'] };

const mostFindingsPrinted = 10;
const faultsOf = ({ history }: Report) => entriesOf(history.journal, 'fault');

export function printStall(id: string, stall: readonly string[]): void {
  for (const line of stall) console.log(`timeout in ${id}: ${line}`);
}

function printControl({ id, name, breaks, findings }: ControlReport): boolean {
  const found = findings.find(({ kind }) => kind === breaks);
  console.log(`${name} (${id}): ${found ? `caught, ${breaks}: ${found.text}` : 'NOT CAUGHT'}`);
  return found !== undefined;
}

/** Prints the findings of a run, and returns its figures. */
export function summarize(
  reports: readonly Report[],
  controls: readonly ControlReport[],
): Awaited<ReturnType<CrashTest>> {
  for (const report of reports) {
    const title = `${titleOf(report.case)} (${report.id})`;
    // Concurrent writes may share a request, so a run can have fewer injection points than the run
    // that listed them, and never reach its fault.
    if (report.case.fault && faultsOf(report).length === 0) console.log(`not reached: ${title}`);
    for (const { kind, text } of report.findings.slice(0, mostFindingsPrinted))
      console.log(`broken: ${title}: ${kind}: ${text}`);
    printStall(report.id, report.stall);
  }
  const faults = reports.flatMap(faultsOf);
  const findings = reports.flatMap((report) => report.findings);
  const repeats = findings.filter(({ kind }) => kind === 'repeated').length;
  const byKind = Map.groupBy(faults, ({ kind }) => kind);
  const units = reports.flatMap(({ history: { journal, rows } }) =>
    entriesOf(journal, 'unit').map((one) => ({ ...one, isDone: rows.markers.includes(one.call) })),
  );
  const messagesOf = (calls: typeof units) => calls.reduce((sum, one) => sum + one.messages, 0);
  const figures = {
    cases: reports.length,
    faults: Object.fromEntries([...byKind].map(([kind, { length }]) => [kind, length])),
    effects: reports.flatMap(({ history }) =>
      history.scenario.subscriptions.flatMap((subscription) => effectsIn(history, subscription)),
    ).length,
    inUnits: {
      messages: messagesOf(units),
      committed: messagesOf(units.filter(({ isDone }) => isDone)),
    },
    lost: findings.length - repeats,
    undocumentedRepeats: repeats,
    controlsCaught: controls.filter(printControl).length,
  };
  return { figures, controls: controls.length };
}
