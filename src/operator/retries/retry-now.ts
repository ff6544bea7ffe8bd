import { waitPartsOf } from '../../runtime/consume/retries.ts';
import { invalid } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { checkedKey } from '../../shared/core/message.ts';
import { checkedOptions, is } from '../../shared/core/option-checks.ts';
import type { RetryNowRequest, RetryNowResult } from '../../shared/failures/retries/decide-now.ts';
import { type WakingRuntime, wakeSubscription } from '../subscriptions/wake-subscription.ts';
import { requestRetry } from './make-due.ts';

const isName = (name: unknown) => typeof name === 'string' && name !== '';
const shape = {
  consumer: is.rule('the name of a consumer', isName),
  key: is.rule('the key of a message', isName),
  attempts: is.rule(
    'a whole number, 0 or greater',
    (count) => Number.isSafeInteger(count) && Number(count) >= 0,
  ),
};

const requested = 'The message runs now, if a service of its subscription is running.';
const atNextPass =
  'The message is due now, but its push service could not be woken. It runs at the next tick of that service, or within a minute if it always has CPU.';

/**
 * "Retry now" for a message without a stream.
 * @throws INVALID_SETTINGS, MALFORMED_MESSAGE, STORE_UNAVAILABLE
 */
export async function retryNow(
  context: WakingRuntime,
  given: RetryNowRequest,
): Promise<RetryNowResult> {
  const { delays, subscriptions, log } = context;
  const { consumer, key, attempts } = checkedOptions<Partial<RetryNowRequest>>(
    'retryNow',
    given,
    shape,
    {
      subscription:
        'Did you mean consumer? It is the name of the subscription, unless subscribe was given a different consumer name.',
    },
  );
  if (consumer === undefined || key === undefined) throw invalid('retryNow needs consumer and key');
  const own = [...subscriptions].find((one) => one.consumer === consumer);
  const parts = {
    ...(await waitPartsOf(context)),
    records: await context.recordsOf(own && own.mode === 'inbox'),
  };
  const owner = await requestRetry(parts, {
    consumer,
    key: checkedKey(key, 'the key'),
    attempts,
  });
  if ('outcome' in owner) return owner;
  log.info({ ...owner, key }, 'retry requested by an operator');
  const isWoken = await wakeSubscription(context, delays, subscriptions, owner).catch(
    logFailure(log, 'warn', 'wake-up not created', owner),
  );
  return { outcome: 'requested', text: isWoken ? requested : atNextPass };
}
