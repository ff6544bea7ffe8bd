import type { RuntimeContext } from '../../runtime/context/context.ts';
import { findConsumers } from './find-consumer.ts';
import { knowsStream, maxListed, type UnknownName } from './known-names.ts';

type Parts = Pick<RuntimeContext, 'config' | 'store' | 'registry' | 'resolvedSettings'>;

/** @returns `undefined` if a consumer has received the stream */
export async function unknownStream(
  parts: Parts,
  stream: string,
): Promise<UnknownName | undefined> {
  const queries = (await parts.store()).inspect.begin();
  const places = (await findConsumers(parts)).map((consumer) => ({ consumer, stream }));
  const known = new Set<string>();
  for (const place of places) {
    if (await knowsStream(parts, place)) return undefined;
    if (known.size > maxListed) continue;
    for (const row of (await queries.cursors(place.consumer, '', maxListed + 1)).rows)
      known.add(row.stream);
  }
  return { kind: 'stream', name: stream, known: [...known] };
}

/** @returns `undefined` if a delayed message has the id */
export async function unknownDelay(parts: Parts, name: string): Promise<UnknownName | undefined> {
  const queries = (await parts.store()).inspect.begin();
  if (await queries.delayById(name)) return undefined;
  const { rows } = await queries.pendingDelays(maxListed + 1);
  return { kind: 'delay id', name, known: rows.flatMap(({ id }) => id ?? []) };
}
