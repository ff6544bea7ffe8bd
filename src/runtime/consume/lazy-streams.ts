import { choosingBy, neverThrowing, type VerdictHandler } from '../../shared/core/delivery.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import type { FifoHandler } from '../../shared/fifo/fifo.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { Consumer } from './layers.ts';
import { noSweep } from './sweeps.ts';

const streamAttributes = [attribute.stream, attribute.sequence, attribute.epoch];
const hasStreamAttribute = ({ attributes }: Message) =>
  streamAttributes.some((name) => name in attributes);

/**
 * A consumer for a program that may have no database. The layers that need a database are opened by
 * the first message of a stream, or by a sweep that finds a database: an earlier process may have
 * left parked messages or outbox entries there.
 */
export function withLazyStreams(
  { log, storeSetup }: Pick<RuntimeContext, 'log' | 'storeSetup'>,
  unordered: VerdictHandler,
  openOrdered: () => Promise<Consumer>,
): Consumer {
  const ordered = lazy(openOrdered);
  const inOrder = neverThrowing(log, async (message, context) =>
    (await ordered())(message, context),
  );
  const handle = choosingBy(hasStreamAttribute, inOrder, unordered);

  const hasDatabase = async (): Promise<boolean> =>
    Boolean(await ordered.opened()) || storeSetup.exists();
  const sweep: FifoHandler['sweep'] = async (stream, slots) =>
    (stream !== undefined || (await hasDatabase())
      ? (await ordered()).sweep?.(stream, slots)
      : undefined) ?? noSweep;
  return Object.assign(handle, { sweep });
}
