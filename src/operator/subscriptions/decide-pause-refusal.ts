import type { FunctionKind } from './decide-function.ts';

/** Why the function of a subscription without a registered worker cannot be paused, if so. */
export function pauseRefusalOf(kind: FunctionKind | undefined): string | undefined {
  if (kind === 'delay')
    return 'the delay function ignores a pause; pause the subscriptions of its target topics instead';
  if (kind === 'dedup')
    return 'its dedup function has not registered in this database; check the database with pubsub-toolkit status. With Redis alone, the function has no database to read a pause from: set cache.two_tier = true';
  return undefined;
}
