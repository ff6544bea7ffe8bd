import { fullSubscriptionName } from '../../shared/core/message.ts';

type Registered = readonly {
  readonly name: string;
  readonly consumer: string;
  readonly service: { readonly project: string };
}[];

/** @param given the short or full name of a subscription */
export function consumersOfSubscription(given: string, registered: Registered): string[] {
  const matches = registered.filter(
    ({ name, service }) =>
      name !== '' && (name === given || fullSubscriptionName(name, service.project) === given),
  );
  return [...new Set(matches.map(({ consumer }) => consumer))].sort();
}

/**
 * The consumers that a name stands for. A consumer's own name takes precedence over a
 * subscription's name, and an unknown name is taken as a consumer's.
 * @param stored the consumers that have records in the database
 */
export function consumersNamed(
  given: string,
  registered: Registered,
  stored: readonly string[] = [],
): string[] {
  const isConsumer = stored.includes(given) || registered.some((one) => one.consumer === given);
  const found = isConsumer ? [] : consumersOfSubscription(given, registered);
  return found.length > 0 ? found : [given];
}
