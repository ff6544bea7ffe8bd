import { findConsumers } from '../../runtime/admin/find-consumer.ts';
import {
  knowsStream,
  maxListed,
  type UnknownName,
  unknownConsumer,
} from '../../runtime/admin/known-names.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { shortName } from '../../shared/core/names.ts';
import { selectionOf } from '../../shared/failures/dead-letters/filter.ts';
import { consumersNamed } from './decide-consumer.ts';
import type { DatabaseCall } from './decide-fallback.ts';
import type { Invocation } from './invocation.ts';

type Finding = Promise<UnknownName | undefined>;

/** The name in a call that the database does not know. `subscriptions` and `status` check their own. */
export async function unknownNameOf(runtime: OpenRuntime, call: DatabaseCall): Finding {
  const [operand] = call.operands;
  const { CONSUMER } = runtime.config.settings;
  switch (call.name) {
    case 'consumer':
      return call.flags.force
        ? unknownConsumer(runtime, operand ?? '')
        : unknownOwner(runtime, operand);
    case 'message':
      return unknownOwner(runtime, call.flags.consumer && CONSUMER);
    case 'fifo': {
      if (call.verb === 'blocked') return unknownOwner(runtime, call.flags.consumer && CONSUMER);
      if (!operand) return unknownOwner(runtime, CONSUMER);
      const stream = await unknownStream(runtime, operand);
      return stream && ((await unknownOwner(runtime, CONSUMER)) ?? stream);
    }
    case 'delay':
      return operand ? unknownDelay(runtime, operand) : undefined;
    case 'dead-letters':
      return call.verb === 'import' ? undefined : unknownInFilter(runtime, call);
    default:
      return undefined;
  }
}

/** @param name of a consumer, or of its subscription */
export async function unknownOwner(runtime: OpenRuntime, name: string | undefined): Finding {
  if (!name) return undefined;
  const [consumer = name] = consumersNamed(name, (await runtime.registry()).subscriptions);
  return unknownConsumer(runtime, consumer);
}

async function unknownStream(runtime: OpenRuntime, stream: string): Finding {
  const queries = (await runtime.store()).inspect.begin();
  const places = (await findConsumers(runtime)).map((consumer) => ({ consumer, stream }));
  const known = new Set<string>();
  for (const place of places) {
    if (await knowsStream(runtime, place)) return undefined;
    if (known.size > maxListed) continue;
    for (const row of (await queries.cursors(place.consumer, '', maxListed + 1)).rows)
      known.add(row.stream);
  }
  return { kind: 'stream', name: stream, known: [...known] };
}

async function unknownDelay(runtime: OpenRuntime, name: string): Finding {
  const queries = (await runtime.store()).inspect.begin();
  if (await queries.delayById(name)) return undefined;
  const { rows } = await queries.pendingDelays(maxListed + 1);
  return { kind: 'delay id', name, known: rows.flatMap(({ id }) => id ?? []) };
}

async function unknownInFilter(
  runtime: OpenRuntime,
  { flags: { subscription, consumer } }: Invocation<'dead-letters'>,
): Finding {
  if (!subscription && !consumer) return undefined;
  // Dead letters outlive the registrations of their workers.
  const { query } = selectionOf('dead-letters', { subscription, consumer, state: 'dead' });
  const { rows } = await (await runtime.store()).inspect.begin().deadLetters(query, 1);
  if (rows.length > 0) return undefined;
  const { subscriptions } = await runtime.registry();
  const known = [...new Set(subscriptions.map((one) => one.name || one.consumer))];
  if (subscription && !known.includes(shortName(subscription)))
    return { kind: 'subscription', name: subscription, known };
  return unknownOwner(runtime, consumer);
}
