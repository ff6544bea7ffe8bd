/**
 * Builds the real ordering logic with the retry rules that `connect` uses for a subscription that
 * it has created in manual time: without `retry`, a failed message is nacked and has no back-off.
 * As with the low-level API, the test supplies the stores.
 */

import { keyLayers } from '../../../src/low-level/dedup.ts';
import { asPublicLayer } from '../../../src/low-level/public-layer.ts';
import { planOf as lowLevelPlanOf } from '../../../src/low-level/retry-plans.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { decideRetryPlan } from '../../../src/runtime/consume/decide-retry-plan.ts';
import { safeSubscription } from '../../../src/shared/backends/google/safe-resources.ts';
import { factsOf } from '../../../src/shared/backends/transports/subscription.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import { readOptions } from '../../../src/shared/core/options.ts';
import type { KeyLayer } from '../../../src/shared/dedup/key-layer.ts';
import { dedupOptions } from '../../../src/shared/dedup/options.ts';
import { withoutDedup } from '../../../src/shared/dedup/without-dedup.ts';
import { createExecutor } from '../../../src/shared/execution/executor.ts';
import { createFifoHandler } from '../../../src/shared/fifo/fifo.ts';
import type { FifoParts, RuntimeFifoParts } from '../../../src/shared/fifo/options.ts';
import { runWithoutTransaction } from '../../../src/shared/fifo/run/run.ts';
import { createTransactionalFifo } from '../../../src/shared/fifo/run/transactional.ts';
import type { FifoTransactions } from '../../../src/shared/fifo/store.ts';
import {
  type TransactionalHandler,
  type TransactionalParts,
  transactionalKeys,
} from './transactional-dedup.ts';

/**
 * The arguments of `connectFifo`. `retry` has the same meaning as the `retry` option of
 * `subscribe`.
 */
export type ConnectFifoParts = RuntimeFifoParts & Pick<FifoParts, 'retry'>;

const unlimited = lowLevelPlanOf(undefined, 0);
const config = configOf('connect', { GOOGLE_CLOUD_PROJECT: 'shop' });
const known = {
  facts: factsOf({ ...safeSubscription('subscriber').fields, retryPolicy: null }),
  topic: 'projects/shop/topics/t',
  filter: '',
  absentMs: 0,
  deadLetterTopic: undefined,
};

const planOf = ({ consumer, retry, options = {} }: ConnectFifoParts, keys: KeyLayer) =>
  decideRetryPlan(
    { config, emulator: { time: { advance() {} } } as never },
    {
      name: consumer,
      mode: keys.store ? 'lease' : 'off',
      dedup: readOptions(dedupOptions, keys.rules.options),
      fifo: { options },
      retry,
    },
    { known },
  );

/** Like the low-level `createFifo`, but with the retry rules of `connect`. */
export function connectFifo(parts: ConnectFifoParts) {
  const withRun = createFifoHandler(parts);
  return (handle: Handler) => {
    const keys =
      keyLayers.get(handle) ?? withoutDedup(parts, createExecutor(parts, handle), unlimited);
    return asPublicLayer(withRun(runWithoutTransaction, keys, planOf(parts, keys)));
  };
}

export type TransactionalFifoParts<Transaction> = ConnectFifoParts &
  Omit<TransactionalParts<Transaction>, 'options'> & {
    readonly transactions: FifoTransactions<Transaction>;
    readonly dedup?: TransactionalParts<Transaction>['options'];
  };

/** The layers of `subscribe` with `transaction: true`, for messages with and without a stream. */
export function transactionalFifo<Transaction>(parts: TransactionalFifoParts<Transaction>) {
  return (handle: TransactionalHandler<Transaction>) => {
    const keys = transactionalKeys({ ...parts, options: parts.dedup ?? {} }, handle);
    return asPublicLayer(
      createTransactionalFifo({ ...parts, dedup: parts.dedup ?? {} }, keys, planOf(parts, keys)),
    );
  };
}
