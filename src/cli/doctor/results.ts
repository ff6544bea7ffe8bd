import type { CheckResult, Finding } from './facts.ts';

const findingAt =
  (level: Finding['level']) =>
  (what: string, why: string, command: string): Finding => ({ level, what, why, command });

export const errorFinding = findingAt('error');
export const warningFinding = findingAt('warning');

export const failed = (what: string, why: string, command: string): CheckResult => ({
  findings: [errorFinding(what, why, command)],
});

export const passed = (what: string, found: string): CheckResult => ({
  checked: [{ what, found }],
});

/** A check that could not be made. `command` helps to check by hand. */
export const skipped = (what: string, why: string, command?: string): CheckResult => ({
  notChecked: [{ what, why, ...(command !== undefined && { command }) }],
});

/** Merges the outcomes of several checks. */
export const merged = (outcomes: readonly CheckResult[]): Required<CheckResult> => ({
  findings: outcomes.flatMap(({ findings = [] }) => findings),
  notChecked: outcomes.flatMap(({ notChecked = [] }) => notChecked),
  checked: outcomes.flatMap(({ checked = [] }) => checked),
  notes: outcomes.flatMap(({ notes = [] }) => notes),
});
