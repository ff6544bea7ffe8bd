import { unknownInFilter, unknownNameText } from '../operator/names/known-names.ts';
import type { Runtime } from '../runtime/runtime.ts';

/** Logs the known names if the database does not know a name in a call. It never rejects. */
export async function warnIfUnknown(
  runtime: Pick<Runtime, 'log' | 'store' | 'registry'>,
  names: Parameters<typeof unknownInFilter>[1],
): Promise<void> {
  const unknown = await unknownInFilter(runtime, names).catch(() => undefined);
  if (unknown) runtime.log.warn({ [unknown.kind]: unknown.name }, unknownNameText(unknown));
}
