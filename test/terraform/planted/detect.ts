import { plant } from '../workspace.ts';
import type { Planted } from './fault.ts';

/**
 * Plants faults together in a copy of the modules, runs a check, and describes each fault that has
 * no matching finding. One error can hide another, so the remaining faults are planted again without
 * those that were found.
 *
 * @throws Error if there is no fault, or an edit does not apply
 */
export async function missedFaults(
  root: string,
  faults: readonly Planted[],
  check: () => Promise<readonly string[]>,
): Promise<readonly string[]> {
  if (faults.length === 0) throw new Error('there is no fault to plant');
  const restore = plant(
    root,
    faults.flatMap(({ edits }) => edits),
  );
  const findings = await check().finally(restore);
  const remaining = faults.filter(({ says }) => !findings.some((finding) => says.test(finding)));
  if (remaining.length === 0) return [];
  if (remaining.length < faults.length) return missedFaults(root, remaining, check);
  const found = findings.join(' | ').slice(0, 1_000) || 'nothing';
  return remaining.map(({ kind, says }) => `${kind}: expected ${says}, found ${found}`);
}
