import {
  type AdminIndex,
  type FieldConfig,
  hasTtl,
  type Listed,
} from '../../shared/backends/google/firestore-admin.ts';
import { grpcCode } from '../../shared/backends/google/grpc.ts';
import type { IndexFile } from '../command-line/index-file.ts';

export type Existing = {
  readonly indexes: readonly Listed<AdminIndex>[];
  readonly fields: readonly Listed<FieldConfig>[];
};

export type Change =
  | { readonly kind: 'create'; readonly index: AdminIndex }
  | { readonly kind: 'delete'; readonly id: string }
  | { readonly kind: 'update'; readonly field: string; readonly config: FieldConfig };

/** One entry of the index file, and what the database still needs for that entry. */
export type Step = { readonly what: string; readonly collection: string } & (
  | { readonly state: 'ready' | 'waiting' }
  | { readonly state: 'missing' | 'broken'; readonly change: Change }
);

/** Compares a database with the index file. Whatever the file does not name is left alone. */
export function decideSteps({ indexes, fieldOverrides }: IndexFile, existing: Existing): Step[] {
  const queried = [
    ...indexes.map((index) => indexStep(index, existing)),
    ...fieldOverrides
      .filter((field) => field.indexes.length > 0)
      .map((field) => fieldStep(field, existing)),
  ];
  const exempt = fieldOverrides
    .filter((field) => field.indexes.length === 0)
    .map((field): Step => {
      const step = fieldStep(field, existing);
      const { what, collection } = step;
      // Exempt all fields (`*`) from automatic indexing only once the collection's own indexes are
      // ready, because running services use the automatic indexes until then.
      const isEarly =
        field.fieldPath === '*' &&
        queried.some((other) => other.collection === collection && other.state !== 'ready');
      return isEarly && step.state !== 'ready' ? { what, collection, state: 'waiting' } : step;
    });
  return [...queried, ...exempt];
}

/**
 * A comparable form of an index. Ignores the document name, which Firestore appends to an index in
 * the direction of the last field.
 */
function shapeOf({ queryScope, apiScope = 'ANY_API', fields = [] }: AdminIndex): string {
  const [before, last] = [fields.at(-2), fields.at(-1)];
  const isImplied = last?.fieldPath === '__name__' && last.order === before?.order;
  const named = isImplied ? fields.slice(0, -1) : fields;
  return JSON.stringify([
    queryScope,
    apiScope,
    named.map(({ fieldPath, order }) => [fieldPath, order]),
  ]);
}

function indexStep(
  { collectionGroup: collection, ...index }: IndexFile['indexes'][number],
  { indexes }: Existing,
): Step {
  const paths = index.fields.map(({ fieldPath }) => fieldPath);
  const subject = { what: `index of ${collection} by ${paths.join(', ')}`, collection };
  const matches = indexes.filter(
    (other) => other.collection === collection && shapeOf(other) === shapeOf(index),
  );
  const found = matches.find(({ state }) => state !== 'NEEDS_REPAIR') ?? matches[0];
  if (!found) return { ...subject, state: 'missing', change: { kind: 'create', index } };
  // A failed index serves no query, and must be created again.
  if (found.state === 'NEEDS_REPAIR')
    return { ...subject, state: 'broken', change: { kind: 'delete', id: found.id } };
  return { ...subject, state: found.state === 'READY' ? 'ready' : 'waiting' };
}

type WantedField = IndexFile['fieldOverrides'][number];

function describeField({ collectionGroup, fieldPath, ttl, indexes }: WantedField): string {
  if (ttl) return `TTL policy of ${collectionGroup} on ${fieldPath}`;
  return indexes.length > 0
    ? `index of ${collectionGroup} by ${fieldPath}`
    : `index exemption of ${collectionGroup}`;
}

function fieldStep(wanted: WantedField, { fields }: Existing): Step {
  const { collectionGroup: collection, fieldPath: field, ttl } = wanted;
  const subject = { what: describeField(wanted), collection };
  const found: FieldConfig =
    fields.find((other) => other.collection === collection && other.id === field) ?? {};
  const { indexConfig, ttlConfig } = found;
  const own =
    indexConfig && !indexConfig.usesAncestorConfig ? (indexConfig.indexes ?? []) : undefined;
  const present = wanted.indexes.map(({ queryScope, order }) =>
    own?.find((index) => index.queryScope === queryScope && index.fields?.[0]?.order === order),
  );
  const states = [...present, ttl ? ttlConfig : undefined].map((part) => part?.state);
  if (states.includes('CREATING') || indexConfig?.reverting)
    return { ...subject, state: 'waiting' };

  const isExempt = wanted.indexes.length === 0;
  const hasIndexes = isExempt
    ? own?.length === 0
    : present.every((index) => index && index.state !== 'NEEDS_REPAIR');
  const lacksTtl = ttl && !hasTtl(found);
  if (hasIndexes && !lacksTtl) return { ...subject, state: 'ready' };

  // An update replaces all indexes of the field, so it repeats the indexes that the user has added.
  const added = isExempt ? [] : (own ?? []).filter((index) => !present.includes(index));
  const indexes = [
    ...wanted.indexes.map(({ queryScope, order }) => ({
      queryScope,
      fields: [{ fieldPath: field, order }],
    })),
    ...added.map(({ state: _, ...index }) => index),
  ];
  const config = {
    ...(!hasIndexes && { indexConfig: { indexes } }),
    ...(lacksTtl && { ttlConfig: {} }),
  };
  return {
    ...subject,
    state: states.includes('NEEDS_REPAIR') ? 'broken' : 'missing',
    change: { kind: 'update', field, config },
  };
}

/** How often this run has requested a change, and when it last did. */
export type Requested = { readonly count: number; readonly atMs: number };

/** How long Firestore's listings may take to show a change that Firestore has accepted. */
const listLagMs = 20_000;
const maxRequests = { missing: 10, broken: 1 };

/** What to do about a change that is still needed, and has no running operation. */
export function decideRequest(
  state: 'missing' | 'broken',
  before: Requested | undefined,
  nowMs: number,
): 'send' | 'wait' | 'fail' {
  if (!before) return 'send';
  if (nowMs - before.atMs < listLagMs) return 'wait';
  return before.count < maxRequests[state] ? 'send' : 'fail';
}

/** DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED, INTERNAL and UNAVAILABLE. */
const transientCodes: readonly unknown[] = [4, 8, 10, 13, 14];

/** Whether a gRPC status means a quota, contention with another change, or an outage. */
export const isTransient = (code: unknown): boolean => transientCodes.includes(code);

/**
 * Whether a rejection may mean that the change was already made, by another run or by a request
 * whose response was lost. The next listing settles the question.
 */
export const mayBeApplied = (
  { kind }: Change,
  code: unknown,
  before: Requested | undefined,
): boolean =>
  code === (kind === 'delete' ? grpcCode.notFound : grpcCode.alreadyExists) ||
  (code === grpcCode.failedPrecondition && kind === 'update' && !before);
