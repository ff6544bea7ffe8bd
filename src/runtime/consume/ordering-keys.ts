import { BoundedCache } from '../../shared/core/bounded-cache.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import { warnOnce } from '../../shared/core/warn-once.ts';
import type { RuntimeContext } from '../context/context.ts';
import {
  libraryOrderingWarningOf,
  orderingWarningOf,
  reliesOnOrderingKey,
} from './decide-ordering-keys.ts';
import type { SubscriptionConfig, TransportRules } from './subscription.ts';
import type { Wrapper } from './wrappers.ts';

/** Returns the warning, if any, for a message that has an ordering key. */
type Check = (message: Message) => string | undefined;

const rememberedOrderingKeys = 1_000;

function functionCheckOf({ consumer }: SubscriptionConfig, { known }: TransportRules): Check {
  const facts = { hasOrdering: known?.facts.ordering, ordersStreams: consumer.fifo !== undefined };
  const inStream = new BoundedCache<string, boolean>(rememberedOrderingKeys);
  return (message) => {
    const wasInStream = inStream.get(message.orderingKey);
    inStream.set(message.orderingKey, attribute.stream in message.attributes);
    return orderingWarningOf(message, { ...facts, wasInStream });
  };
}

function libraryCheckOf({ name }: SubscriptionConfig, { isOrdered }: TransportRules): Check {
  const warning = libraryOrderingWarningOf(name);
  // A transport counts as ordered while the subscription's setting is unknown.
  return (message) => (!isOrdered() && reliesOnOrderingKey(message) ? warning : undefined);
}

/** Warns once about each way in which a consumer cannot honour an ordering key. */
export function checkingOrderingKeys(
  { log, config: { preset } }: Pick<RuntimeContext, 'log' | 'config'>,
  config: SubscriptionConfig,
  transport: TransportRules,
): Wrapper {
  const check = (preset.isFunction ? functionCheckOf : libraryCheckOf)(config, transport);
  const fields = { subscription: config.name };
  return (next) => (message, context) => {
    const warning = message.orderingKey === '' ? undefined : check(message);
    if (warning) warnOnce(log, warning, fields);
    return next(message, context);
  };
}
