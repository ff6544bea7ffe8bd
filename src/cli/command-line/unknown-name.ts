import { consumersNamed } from '../../operator/names/decide-consumers.ts';
import { findConsumers } from '../../operator/names/find-consumer.ts';
import {
  knowsStream,
  maxListed,
  type UnknownName,
  unknownConsumer,
  unknownInFilter,
} from '../../operator/names/known-names.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import type { DatabaseCall } from './decide-fallback.ts';

type Finding = Promise<UnknownName | undefined>;

/** The name in a call that the database does not know. `subscriptions` and `status` check their own. */
export async function unknownNameOf(runtime: OpenRuntime, call: DatabaseCall): Finding {
  const [operand] = call.operands;
  const { CONSUMER } = runtime.config.settings;
  const ifUnknown = async (consumer: string | undefined) =>
    consumer ? unknownConsumer(runtime, consumer) : undefined;
  switch (call.name) {
    case 'consumer':
      return call.flags.yes ? ifUnknown(operand) : unknownOwner(runtime, operand);
    case 'message':
      return ifUnknown(call.flags.consumer && CONSUMER);
    case 'fifo': {
      if (call.verb === 'blocked') return ifUnknown(call.flags.consumer && CONSUMER);
      if (!operand) return ifUnknown(CONSUMER);
      const stream = await unknownStream(runtime, operand);
      return stream && ((await ifUnknown(CONSUMER)) ?? stream);
    }
    case 'delay':
      return operand ? unknownDelay(runtime, operand) : undefined;
    case 'dead-letters': {
      if (call.verb === 'import') return undefined;
      const { subscription, consumer } = call.flags;
      return (await unknownInFilter(runtime, { subscription })) ?? unknownOwner(runtime, consumer);
    }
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
