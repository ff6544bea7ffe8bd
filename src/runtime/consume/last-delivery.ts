import { extendContext, nackUntilStoreReturns } from '../../shared/core/delivery.ts';
import type { Message } from '../../shared/core/message.ts';
import type { Wrapper } from './wrappers.ts';

/**
 * Asks a pull to keep a message that the database has kept from its handler, if a nack would let the
 * dead-letter policy take it. Earlier deliveries are nacked, because another worker may reach the
 * database.
 */
export const keepingLastDelivery =
  (isLastDelivery: (message: Message) => boolean): Wrapper =>
  (next) =>
  (message, context) => {
    if (!isLastDelivery(message)) return next(message, context);
    let hasStarted = false;
    const onStart = () => {
      hasStarted = true;
    };
    return next(message, extendContext(context, { onStart })).then((verdict) =>
      // Protection: an outage does not use the last delivery attempt.
      verdict.reason === 'storeUnavailable' && !hasStarted ? nackUntilStoreReturns : verdict,
    );
  };
