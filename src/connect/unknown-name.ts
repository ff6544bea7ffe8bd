import { type NameFilter, unknownNameText } from '../operator/names/known-names.ts';
import type { Operator } from '../operator/operator.ts';
import type { Log } from '../shared/core/ports.ts';

/** Logs the known names if the database does not know a name in a call. It never rejects. */
export async function warnIfUnknown(
  operator: Operator,
  log: Log,
  names: NameFilter,
): Promise<void> {
  const unknown = await operator.names.unknown(names).catch(() => undefined);
  if (unknown) log.warn({ [unknown.kind]: unknown.name }, unknownNameText(unknown));
}
