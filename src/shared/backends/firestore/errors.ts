import { ToolkitError, textOf } from '../../core/errors.ts';
import { isUnusableDatabase, textWithSetupFix } from '../google/decide-firestore-setup.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';

/** A failed precondition returns any of four codes, which all mean the same (protocol 0.7). */
const conflicts: readonly unknown[] = [
  grpcCode.notFound,
  grpcCode.alreadyExists,
  grpcCode.failedPrecondition,
  grpcCode.aborted,
];

export const isConflict = (error: unknown): boolean =>
  conflicts.includes(codeOf(error)) && !isUnusableDatabase(error);

export const storeError = (error: unknown): ToolkitError =>
  error instanceof ToolkitError && error.code === 'INVALID_SETTINGS'
    ? error
    : new ToolkitError('STORE_UNAVAILABLE', `Firestore: ${textWithSetupFix(error)}`, error);

/** A transaction's function may also throw the denial of another service. */
const firestoreDenial = /Missing or insufficient permissions|Firestore API/;

/** Adds the fix to a denial from Firestore. The error keeps its identity and its gRPC status. */
export function explainDenial(error: unknown): void {
  if (!(error instanceof Error) || codeOf(error) !== grpcCode.permissionDenied) return;
  if (!firestoreDenial.test(error.message)) return;
  const message = textWithSetupFix(error);
  Object.assign(error, { stack: error.stack?.replace(error.message, () => message), message });
}

/** @throws STORE_UNAVAILABLE for whatever the call throws */
export const withStoreErrors = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((error: unknown) => {
    throw storeError(error);
  });

/** @returns the result, or `undefined` if a precondition fails. @throws STORE_UNAVAILABLE */
export const unlessConflict = <T>(call: () => Promise<T>): Promise<T | undefined> =>
  call().catch((error: unknown) => {
    if (isConflict(error)) return undefined;
    throw storeError(error);
  });

/**
 * Firestore also reports an expired transaction as an invalid argument, but a retry may be faster
 * and succeed.
 */
const expired = /transaction has expired/;

/**
 * An id that is too long, a document that is too large, or an unsupported value. A retry cannot fix
 * these.
 */
export const refusedWriteError = (error: unknown): ToolkitError | undefined =>
  codeOf(error) === grpcCode.invalidArgument && !expired.test(textOf(error))
    ? refused(error)
    : undefined;

/**
 * Marks the error of a value that the client rejects before it sends anything. A client that is
 * closed, or has no credentials, throws errors without a code too.
 */
const refusedValue = /\bValue for argument "/;

/**
 * Converts a write error other than a conflict, for commits that contain only the toolkit's writes.
 */
export const writeError = (error: unknown): ToolkitError =>
  codeOf(error) === undefined && refusedValue.test(textOf(error))
    ? refused(error)
    : (refusedWriteError(error) ?? storeError(error));

const refused = (error: unknown) =>
  new ToolkitError('REFUSED', `Firestore: ${textOf(error)}`, error);
