import type { RuntimeContext } from '../../runtime/context/context.ts';
import { deadLetterPartsOf } from '../../runtime/context/dead-letters.ts';
import { invalid } from '../../shared/core/errors.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { projectOf } from '../../shared/core/names.ts';
import type { DeadLetterSelection } from '../../shared/failures/dead-letters/filter.ts';
import { selected } from '../../shared/failures/dead-letters/selecting.ts';
import { compareProjects, unverifiedProjectText } from '../subscriptions/decide-projects.ts';

/** Bounds the cost of the check for a call that changes nothing. */
const checkedBeforeReading = 100;

/**
 * Checks that a filter with a full name selects no dead letter of another project. It asks the dead
 * letters themselves, because they outlive their workers and can be imported from any project.
 * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
 */
export async function checkDeadLetterProject(
  context: RuntimeContext,
  given: string | undefined,
  selection: DeadLetterSelection,
  purpose: 'read' | 'change',
): Promise<void> {
  if (given === undefined || projectOf(given) === undefined) return;
  let count = 0;
  for await (const { record } of selected(await deadLetterPartsOf(context), selection)) {
    const project = projectOf(record.message?.source ?? '');
    const known = project ? [fullSubscriptionName(record.subscription, project)] : [];
    const match = compareProjects(given, known);
    if (match === 'unverified') throw invalid(unverifiedProjectText(given, known));
    if (match === 'other')
      throw invalid(
        `the filter for ${given} would select dead letters of ${known[0]}; connect to the project and database of its workers, select by id, or pass ${record.subscription} to select the dead letters of every project`,
      );
    count += 1;
    if (purpose === 'read' && count === checkedBeforeReading) return;
  }
}
