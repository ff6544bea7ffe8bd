import { type Failure, keptFailureOf } from '../core/errors.ts';
import { grpcNames } from '../core/names.ts';

/**
 * The release error as stored in an entry. It has no source location, because no user code has run.
 */
export function releaseFailureOf(error: unknown): Failure {
  const { name, code, causes = [] } = keptFailureOf(error);
  return {
    name,
    code,
    place: '',
    causes: causes.map((cause) => grpcNames[Number(cause)] ?? cause),
  };
}
