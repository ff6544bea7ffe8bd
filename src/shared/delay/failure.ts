import { type Failure, keptFailureOf } from '../core/errors.ts';

/** The gRPC codes with which Pub/Sub or the database refuses a release. */
const statusNames: Readonly<Record<string, string>> = {
  4: 'DEADLINE_EXCEEDED',
  5: 'NOT_FOUND',
  7: 'PERMISSION_DENIED',
  8: 'RESOURCE_EXHAUSTED',
  9: 'FAILED_PRECONDITION',
  13: 'INTERNAL',
  14: 'UNAVAILABLE',
  16: 'UNAUTHENTICATED',
};

/** What an entry keeps of the error of its release. It has no place, because none of the user's code has run. */
export function releaseFailureOf(error: unknown): Failure {
  const { name, code, causes = [] } = keptFailureOf(error);
  return { name, code, place: '', causes: causes.map((cause) => statusNames[cause] ?? cause) };
}
