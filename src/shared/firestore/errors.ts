import { ToolkitError, textOf } from '../core/errors.ts';
import { textWithGrant } from '../core/grants.ts';
import { codeOf, grpcCode } from '../google/grpc.ts';

/** A refused precondition is one of four codes, and which one says nothing (protocol 0.7). */
const conflicts: readonly unknown[] = [grpcCode.notFound, grpcCode.alreadyExists, grpcCode.failedPrecondition, grpcCode.aborted];

export const isConflict = (error: unknown): boolean => conflicts.includes(codeOf(error));

export const storeError = (error: unknown): ToolkitError =>
  new ToolkitError('STORE_UNAVAILABLE', `Firestore: ${textWithGrant(error, 'datastore.user')}`, error);

/** @throws STORE_UNAVAILABLE for whatever the call throws */
export const guarded = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((error: unknown) => {
    throw storeError(error);
  });

/** @returns the answer, or `undefined` where a precondition is refused. @throws STORE_UNAVAILABLE */
export const unlessConflict = <T>(call: () => Promise<T>): Promise<T | undefined> =>
  call().catch((error: unknown) => {
    if (isConflict(error)) return undefined;
    throw storeError(error);
  });

/** Firestore calls a transaction that took too long an invalid argument too, and the next one may be quicker. */
const expired = /transaction has expired/;

/** Too long an id, too large a document, or a value that Firestore does not hold: no retry can fix it. */
export const refusal = (error: unknown): ToolkitError | undefined =>
  codeOf(error) === grpcCode.invalidArgument && !expired.test(textOf(error)) ? refused(error) : undefined;

/** Marks the error of a value that the client refuses before it sends anything. A client that is closed, or has no credentials, throws errors without a code too. */
const refusedValue = /\bValue for argument "/;

/** The error of a write that is no conflict, where all that it writes is ours. */
export const writeError = (error: unknown): ToolkitError =>
  codeOf(error) === undefined && refusedValue.test(textOf(error)) ? refused(error) : (refusal(error) ?? storeError(error));

const refused = (error: unknown) => new ToolkitError('REFUSED', `Firestore: ${textOf(error)}`, error);
