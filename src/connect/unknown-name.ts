import { type NameFilter, unknownNameText } from '../operator/names/known-names.ts';
import type { Operator } from '../operator/operator.ts';
import { ToolkitError } from '../shared/core/errors.ts';

/** @throws NOT_FOUND with the known names, if the database does not know a name in a call */
export async function refuseUnknown(operator: Operator, names: NameFilter): Promise<void> {
  // The call itself may be allowed where this search is not.
  const unknown = await operator.names.unknown(names).catch(() => undefined);
  if (unknown) throw new ToolkitError('NOT_FOUND', unknownNameText(unknown));
}
