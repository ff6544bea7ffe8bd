import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import { grpcNames } from '../../shared/core/names.ts';

/** The command line is invalid. */
export class UsageError extends Error {
  readonly code = 'USAGE';
}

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
