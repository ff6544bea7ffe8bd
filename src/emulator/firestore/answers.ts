import { projected } from './fields.ts';
import { timestampOf } from './instants.ts';
import { type FieldPath, parseStoredPath } from './paths.ts';
import type { StoredDocument } from './values.ts';

/** A `google.firestore.v1.DocumentMask` in its wire format. */
export type Mask = { readonly fieldPaths: readonly string[] };

/** Returns a function that converts a document to its wire format, applying the mask if given. */
export function masked(mask: Mask | null) {
  return answering(mask?.fieldPaths.map(parseStoredPath));
}

export function answering(select: readonly FieldPath[] | undefined) {
  return ({ name, fields, createdAtMicros, updatedAtMicros }: StoredDocument) => ({
    name,
    fields: select ? projected(fields, select) : fields,
    createTime: timestampOf(createdAtMicros),
    updateTime: timestampOf(updatedAtMicros),
  });
}
