import { expect, test } from 'vitest';
import { configOf } from '../../../src/runtime/config/config.ts';
import { decideRetryPlan } from '../../../src/runtime/consume/decide-retry-plan.ts';
import { factsOf } from '../../../src/shared/backends/transports/subscription.ts';
import { readOptions } from '../../../src/shared/core/options.ts';
import { dedupOptions } from '../../../src/shared/dedup/options.ts';
import { attemptLimitOf } from '../../../src/shared/execution/decide-retry.ts';

const variables = {
  GOOGLE_CLOUD_PROJECT: 'shop',
  CONSUMER: 'billing',
  SINK: 'https://billing.example.com',
  SUBSCRIPTION: 'billing',
  TASK_QUEUES: 'projects/shop/locations/here/queues/retries',
  DEAD_LETTER_TOPIC: 'dead',
};

// A limit of 0 means that the message is retried for as long as the subscription retains it.
test.each([
  ['route', true, 0, 100],
  ['fifo', true, 0, 25],
  ['fifo', false, 25, 25],
  ['dedup', true, 25, 25],
] as const)(
  'without a dead-letter policy, %s with ordering %s gives an ordering key %i attempts, and other messages %i',
  (program, enableMessageOrdering, ...limits) => {
    const known = {
      facts: factsOf({ enableMessageOrdering }),
      topic: 'projects/shop/topics/orders',
      filter: '',
      absentMs: 0,
      deadLetterTopic: undefined,
    };
    const plan = decideRetryPlan(
      { config: configOf(program, variables), emulator: undefined },
      {
        name: 'billing',
        mode: 'lease',
        dedup: readOptions(dedupOptions, {}),
        ...(program !== 'dedup' && { fifo: {} }),
      },
      { known, isPushed: true, runsStoredRetries: true },
    );
    const limitOf = (deliveryOrdering: 'key' | 'none') =>
      attemptLimitOf(plan, { deliverySource: 'push', deliveryOrdering });
    expect([limitOf('key'), limitOf('none')]).toEqual(limits);
  },
);
