import { errorCodeOf, textOf } from '../../shared/core/errors.ts';

/** The command line is invalid. */
export class UsageError extends Error {
  readonly code = 'USAGE';
}

/** Names of the gRPC status codes, which Google's clients report as numbers. */
const grpcNames = [
  ...['OK', 'CANCELLED', 'UNKNOWN', 'INVALID_ARGUMENT', 'DEADLINE_EXCEEDED', 'NOT_FOUND', 'ALREADY_EXISTS', 'PERMISSION_DENIED'],
  ...['RESOURCE_EXHAUSTED', 'FAILED_PRECONDITION', 'ABORTED', 'OUT_OF_RANGE', 'UNIMPLEMENTED', 'INTERNAL', 'UNAVAILABLE', 'DATA_LOSS'],
  'UNAUTHENTICATED',
];

export type Failure = {
  /** `USAGE`, a code of the toolkit's errors, the name of a gRPC status, or `FAILED`. */
  readonly code: string;
  readonly message: string;
};

/** The error code and message that a failed command prints. */
export function failureOf(error: unknown): Failure {
  return { code: codeOf(error), message: textOf(error) };
}

function codeOf(error: unknown): string {
  const { code, cause } = Object(error) as { readonly code?: unknown; readonly cause?: unknown };
  if (code === 'USAGE') return 'USAGE';
  const known = errorCodeOf(error) ?? (typeof code === 'number' ? grpcNames[code] : undefined);
  return known ?? (cause === undefined ? 'FAILED' : codeOf(cause));
}
