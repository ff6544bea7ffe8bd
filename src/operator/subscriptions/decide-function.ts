import { shortName } from '../../shared/core/names.ts';
import type { Registry } from '../../shared/registry/registry.ts';

// Recognises the toolkit's functions by their registrations, or by the names that the root module
// gives their resources.

/** The functions that a subscription pushes to. */
export const functionKinds = ['fifo', 'delay', 'route', 'dedup'] as const;
export type FunctionKind = (typeof functionKinds)[number];

/** The kind of `PREFIX-KIND` or `PREFIX-route-NAME`. A route may be named like another kind. */
export const kindOfName = (name: string): FunctionKind | undefined =>
  /-route-./.test(name)
    ? 'route'
    : functionKinds.find((kind) => kind !== 'route' && name.endsWith(`-${kind}`));

/** The subscription of the function for which the root module created this dead-letter topic. */
export function subscriptionOfDeadLetterTopic(topic: string): string | undefined {
  const [, name = ''] = /^(.+)-dead-letter$/.exec(shortName(topic)) ?? [];
  return kindOfName(name) && name;
}

/** Whether a registered function publishes its dead letters to this topic. */
export const isTopicOfFunction = (
  topic: string,
  { services }: Pick<Registry, 'services'>,
): boolean =>
  services.some(
    ({ program, deadLetterTopic }) =>
      functionKinds.some((kind) => kind === program) &&
      shortName(deadLetterTopic) === shortName(topic),
  );

/**
 * The function that a subscription pushes to; `undefined` for any other or unknown service.
 * @param account the account of the push token, or empty
 */
export function functionKindOf(
  subscription: string,
  account: string,
  { subscriptions, services = [] }: Pick<Registry, 'subscriptions'> & Partial<Registry>,
): FunctionKind | undefined {
  const id = shortName(subscription);
  const [own] = subscriptions
    .filter(({ name, delivery }) => name === id && delivery === 'push')
    .toSorted((a, b) => b.lastSeenAtMs - a.lastSeenAtMs);
  if (own) return functionKinds.find((kind) => kind === own.service.program);
  // The delay function registers no subscription.
  const isOfDelay = services.some(
    ({ program, name, deadLetterTopic }) =>
      program === 'delay' && (name === id || shortName(deadLetterTopic) === `${id}-dead-letter`),
  );
  if (isOfDelay) return 'delay';
  return account.startsWith(`${id}-invoker@`) ? kindOfName(id) : undefined;
}
