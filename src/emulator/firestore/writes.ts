import { isDeepStrictEqual } from 'node:util';
import {
  alreadyExists,
  failedPrecondition,
  invalidArgument,
  notFound,
  overLimit,
} from '../core/grpc.ts';
import type { Mask } from './answers.ts';
import type { Change } from './documents.ts';
import { fieldAt, withField } from './fields.ts';
import { microsOf, type Timestamp, timestampOf } from './instants.ts';
import { checkDocument, type FieldPath, parseStoredPath } from './paths.ts';
import {
  checkDisjoint,
  documentBytes,
  documentLimitBytes,
  fieldsBytes,
  requestLimitBytes,
  storableFields,
} from './storable.ts';
import { type FieldTransform, transformed } from './transforms.ts';
import type { Fields, StoredDocument, Value } from './values.ts';

export type Precondition =
  | { readonly conditionType: 'exists'; readonly exists: boolean }
  | { readonly conditionType: 'updateTime'; readonly updateTime: Timestamp };

/** A `google.firestore.v1.Write` in its wire format. */
export type Write = {
  /** Absent in a malformed request. */
  readonly operation?: 'update' | 'delete' | 'transform' | 'verify';
  readonly update?: { readonly name: string; readonly fields: Fields } | null;
  readonly delete?: string;
  /** The name of a document that must meet the precondition but is not changed. */
  readonly verify?: string;
  readonly transform?: {
    readonly document: string;
    readonly fieldTransforms: readonly FieldTransform[];
  } | null;
  /**
   * The fields to update. An empty mask changes no field; without a mask, the document is replaced.
   */
  readonly updateMask: Mask | null;
  readonly updateTransforms: readonly FieldTransform[];
  readonly currentDocument: Precondition | null;
};

export const deletion = (name: string, currentDocument: Precondition | null): Write => ({
  operation: 'delete',
  delete: name,
  updateMask: null,
  updateTransforms: [],
  currentDocument,
});

export type WriteResult = {
  readonly updateTime: Timestamp | null;
  readonly transformResults: readonly Value[];
};

export type CommitPlan = {
  readonly writes: readonly Write[];
  readonly commitAtMicros: number;
  readonly changes: ReadonlyMap<string, Change>;
  readonly results: readonly WriteResult[];
};

/** The maximum number of field transforms per document in one commit. */
const transformLimit = 500;

/**
 * Computes a commit's changes without applying them. Writes are evaluated in order, and each sees
 * the effect of the earlier writes.
 *
 * @throws RpcError for the first write that fails, which fails the whole commit
 */
export function planCommit(
  database: string,
  writes: readonly Write[],
  read: (name: string) => StoredDocument | undefined,
  commitAtMicros: number,
): CommitPlan {
  const changes = new Map<string, Change>();
  const results: WriteResult[] = [];
  const transformCounts = new Map<string, number>();
  let payloadBytes = 0;
  for (const write of writes) {
    const name = targetOf(write);
    checkDocument(database, name);
    payloadBytes += fieldsBytes(write.update?.fields ?? {});
    if (payloadBytes > requestLimitBytes)
      throw overLimit(`the writes take ${payloadBytes} bytes or more`, requestLimitBytes);
    const transformCount = (transformCounts.get(name) ?? 0) + transformsOf(write).length;
    if (transformCount > transformLimit)
      throw overLimit(
        `the writes of ${name} hold ${transformCount} field transforms`,
        transformLimit,
      );
    transformCounts.set(name, transformCount);
    const earlier = changes.get(name);
    const current = earlier ? earlier.after : read(name);
    checkPrecondition(name, write.currentDocument, current);
    if (write.operation === 'verify') {
      results.push(verified(current));
      continue;
    }
    const { after, result } =
      write.operation === 'delete' ? deleted : written(name, write, current, commitAtMicros);
    changes.set(name, { name, before: earlier ? earlier.before : current, after });
    results.push(result);
  }
  return { writes, commitAtMicros, changes, results };
}

/** The name of the document that a write is about. */
export function targetOf(write: Write): string {
  switch (write.operation) {
    case 'update':
      return write.update?.name ?? '';
    case 'delete':
      return write.delete ?? '';
    case 'verify':
      return write.verify ?? '';
    case 'transform':
      return write.transform?.document ?? '';
    default:
      throw invalidArgument('a write holds no operation');
  }
}

function transformsOf({
  operation,
  transform,
  updateTransforms,
}: Write): readonly FieldTransform[] {
  return (operation === 'transform' ? transform?.fieldTransforms : undefined) ?? updateTransforms;
}

type Written = { readonly after: StoredDocument | undefined; readonly result: WriteResult };

const deleted: Written = { after: undefined, result: { updateTime: null, transformResults: [] } };

function verified(current: StoredDocument | undefined): WriteResult {
  return {
    updateTime: current ? timestampOf(current.updatedAtMicros) : null,
    transformResults: [],
  };
}

function written(
  name: string,
  write: Write,
  current: StoredDocument | undefined,
  commitAtMicros: number,
): Written {
  const before = current?.fields ?? {};
  const updated =
    write.operation === 'transform'
      ? before
      : merged(before, storableFields(write.update?.fields ?? {}), write.updateMask);
  const { fields, transformResults } = withTransforms(updated, transformsOf(write), commitAtMicros);
  if (current && isDeepStrictEqual(fields, current.fields)) {
    return {
      after: current,
      result: { updateTime: timestampOf(current.updatedAtMicros), transformResults },
    };
  }
  const bytes = documentBytes(name, fields);
  if (bytes > documentLimitBytes) {
    throw invalidArgument(
      `Document '${name}' cannot be written because its size (${bytes} bytes) exceeds the maximum allowed size of ${documentLimitBytes} bytes.`,
    );
  }
  const after = {
    name,
    fields,
    createdAtMicros: current?.createdAtMicros ?? commitAtMicros,
    updatedAtMicros: commitAtMicros,
  };
  return { after, result: { updateTime: timestampOf(commitAtMicros), transformResults } };
}

/** Applies an update mask. A field that is in the mask but not in the update is deleted. */
function merged(before: Fields, update: Fields, mask: Mask | null): Fields {
  if (!mask) return update;
  const paths = mask.fieldPaths.map(parseStoredPath);
  checkDisjoint(paths);
  return paths.reduce(
    (fields: Fields, path) => withField(fields, path, fieldAt(update, path)),
    before,
  );
}

function withTransforms(
  before: Fields,
  transforms: readonly FieldTransform[],
  commitAtMicros: number,
) {
  let fields = before;
  const transformResults: Value[] = [];
  for (const transform of transforms) {
    const path: FieldPath = parseStoredPath(transform.fieldPath);
    const { value, result } = transformed(fieldAt(fields, path), transform, commitAtMicros);
    fields = withField(fields, path, value);
    transformResults.push(result);
  }
  return { fields, transformResults };
}

function checkPrecondition(
  name: string,
  condition: Precondition | null,
  current: StoredDocument | undefined,
): void {
  if (condition?.conditionType === 'updateTime') checkVersion(name, condition.updateTime, current);
  if (condition?.conditionType !== 'exists') return;
  if (condition.exists && !current) throw notFound(`No document to update: ${name}`);
  if (!condition.exists && current) throw alreadyExists(`Document already exists: ${name}`);
}

/**
 * Checks an `updateTime` precondition. A time before the stored version is a lost race
 * (FAILED_PRECONDITION); a later time is the caller's mistake (INVALID_ARGUMENT).
 */
function checkVersion(
  name: string,
  updateTime: Timestamp,
  current: StoredDocument | undefined,
): void {
  if (updateTime.nanos % 1_000 !== 0)
    throw invalidArgument(
      `the update_time for ${name} cannot have more than microseconds precision`,
    );
  const [base, stored] = [microsOf(updateTime), current?.updatedAtMicros ?? 0];
  if (current && base === stored) return;
  if (current && base > stored)
    throw invalidArgument(
      `Invalid base version, it is greater than the stored version: ${base} for ${name}, which has ${stored}`,
    );
  throw failedPrecondition(
    `the stored version (${stored}) does not match the required base version (${base}) of ${name}`,
  );
}
