import { idRule, subscriptionName } from '../../shared/core/names.ts';
import { UsageError } from './failure.ts';

/** Validates the optional name of a dead-letter subscription. @throws UsageError */
export function checkSubscriptionFlag(given: string | undefined): void {
  if (given !== undefined && !subscriptionName.test(given))
    throw new UsageError(`--subscription is "${given}"; a subscription name has ${idRule}`);
}
