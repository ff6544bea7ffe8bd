import { textOf } from '../../shared/core/errors.ts';
import { logIdsOf, type Message } from '../../shared/core/message.ts';
import { claimedBy } from '../../shared/dedup/identity.ts';
import { lenient } from '../../shared/dedup/keys/key-rules.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { ShadowCounts } from './health.ts';
import type { ConsumerConfig } from './layers.ts';

/**
 * By the `reason` of `ptk.dedup.shadowed`. `busy`: another worker is running a message with that
 * key, so the content is not compared.
 */
const countNames: Readonly<Record<string, keyof ShadowCounts>> = {
  duplicate: 'duplicates',
  busy: 'duplicates',
  conflict: 'conflicts',
  malformed: 'malformed',
};

/**
 * Shadow mode for a subscription: counts what the layers report, and lets the messages run that its
 * key rules do not fit.
 */
export function createShadow(
  context: Pick<RuntimeContext, 'meter' | 'log'>,
  { name: consumer, keys: strict = {} }: ConsumerConfig,
) {
  const counts = { duplicates: 0, conflicts: 0, malformed: 0 };
  const keys = lenient(strict);
  const meter: RuntimeContext['meter'] = {
    ...context.meter,
    record(name, attributes, value) {
      context.meter.record(name, attributes, value);
      const counted = name === 'ptk.dedup.shadowed' && countNames[attributes.reason ?? ''];
      if (counted) counts[counted] += 1;
    },
  };
  return {
    keys,
    meter,
    counts: (): ShadowCounts => ({ ...counts }),
    checkKeys(message: Message): void {
      try {
        claimedBy(message, strict);
      } catch (error) {
        const reason = 'malformed';
        meter.record('ptk.dedup.shadowed', { consumer, reason });
        context.log.info(
          { ...logIdsOf(message), reason, detail: textOf(error) },
          'would not have run',
        );
      }
    },
  };
}
