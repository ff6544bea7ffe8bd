import { type Failure, keptFailureOf } from '../core/errors.ts';
import { grpcNames } from '../core/names.ts';

/** What an entry keeps of the error of its release. It has no place, because none of the user's code has run. */
export function releaseFailureOf(error: unknown): Failure {
  const { name, code, causes = [] } = keptFailureOf(error);
  return { name, code, place: '', causes: causes.map((cause) => grpcNames[Number(cause)] ?? cause) };
}
