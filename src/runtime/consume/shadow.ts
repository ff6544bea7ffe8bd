import { nack, type Verdict } from '../../shared/core/delivery.ts';
import { textOf } from '../../shared/core/errors.ts';
import { attribute, dedupKeyOf, traceIdOf } from '../../shared/core/message.ts';
import { claimedBy } from '../../shared/dedup/dedup.ts';
import { lenient } from '../../shared/keys/key-rules.ts';
import type { Context } from '../context/context.ts';
import type { ShadowCounts } from './health.ts';
import type { Consumer, ConsumerConfig, Sink } from './layers.ts';

/** By the `reason` of `ptk.dedup.shadowed`. `busy`: another worker is running a message with that key, so the content is not compared. */
const countNames: Readonly<Record<string, keyof ShadowCounts>> = {
  duplicate: 'duplicates',
  busy: 'duplicates',
  conflict: 'conflicts',
  malformed: 'malformed',
};

/**
 * Shadow mode for a subscription: counts what the layers report, and runs the messages that its key rules do not fit.
 * @param create builds the layers
 */
export function withShadow<Transaction>(
  context: Context<Transaction>,
  create: (context: Context<Transaction>, config: ConsumerConfig, sink: Sink) => Promise<Consumer>,
) {
  let counts: Record<keyof ShadowCounts, number> | undefined;
  const meter: Context['meter'] = {
    ...context.meter,
    record(name, attributes, value) {
      context.meter.record(name, attributes, value);
      const counted = name === 'ptk.dedup.shadowed' && countNames[attributes.reason ?? ''];
      if (counts && counted) counts[counted] += 1;
    },
  };
  return {
    /** `undefined` outside shadow mode. */
    counts: (): ShadowCounts | undefined => counts && { ...counts },
    async create(config: ConsumerConfig, sink: Sink): Promise<Consumer> {
      if (!config.lease?.shadow) return create(context, config, sink);
      counts ??= { duplicates: 0, conflicts: 0, malformed: 0 };
      const { name: consumer, keys: strict = {} } = config;
      const reporting: Sink = (message, given) => {
        try {
          claimedBy(message, strict);
        } catch (error) {
          const reason = 'malformed';
          meter.record('ptk.dedup.shadowed', { consumer, reason });
          const fields = { messageId: message.messageId, traceId: traceIdOf(message), reason, detail: textOf(error) };
          context.log.info(fields, 'would not have run');
        }
        return sink(message, given);
      };
      const keys = lenient(strict);
      return oneAtATimeByKey(await create({ ...context, meter }, { ...config, keys }, reporting), keys);
    },
  };
}

/** A copy waits for the run before it in this process, as it does outside shadow mode. Only a finished run distinguishes a duplicate from a conflict. */
function oneAtATimeByKey(layers: Consumer, { keyOf }: NonNullable<ConsumerConfig['keys']>): Consumer {
  const lastOf = new Map<string, Promise<Verdict>>();
  const after = async (before: Promise<unknown>, ...[message, context]: Parameters<Consumer>): Promise<Verdict> => {
    const { promise, resolve } = Promise.withResolvers<unknown>();
    context.signal.addEventListener('abort', resolve);
    if (!context.signal.aborted) await Promise.race([before.catch(() => {}), promise]);
    context.signal.removeEventListener('abort', resolve);
    return context.signal.aborted ? nack('inProgress') : layers(message, context);
  };
  const handle: Consumer = (message, context) => {
    // A stream has its own order, and a later message must not hold up an earlier one.
    if (attribute.stream in message.attributes) return layers(message, context);
    let key: string;
    try {
      key = dedupKeyOf(message, keyOf);
    } catch {
      return layers(message, context);
    }
    const before = lastOf.get(key);
    const verdict = before === undefined ? layers(message, context) : after(before, message, context);
    lastOf.set(key, verdict);
    return verdict.finally(() => lastOf.get(key) === verdict && lastOf.delete(key));
  };
  return Object.assign(handle, layers);
}
