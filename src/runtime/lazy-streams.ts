import { neverThrowing, type VerdictHandler } from '../shared/core/delivery.ts';
import { lazy } from '../shared/core/lazy.ts';
import { attribute } from '../shared/core/message.ts';
import type { FifoHandler } from '../shared/fifo/fifo.ts';
import type { Consumer } from './consumer.ts';
import type { Context } from './context.ts';
import { noSweep } from './sweeps.ts';

/** A consumer for a program that may have no database: the layers that need one are opened by the first message of a stream. */
export function withLazyStreams({ log }: Pick<Context, 'log'>, unordered: VerdictHandler, openOrdered: () => Promise<Consumer>): Consumer {
  const ordered = lazy(openOrdered);
  const names = [attribute.stream, attribute.sequence, attribute.epoch];
  const inOrder = neverThrowing(log, async (message, context) => (await ordered())(message, context));
  const handle: VerdictHandler = (message, context) =>
    (names.some((name) => name in message.attributes) ? inOrder : unordered)(message, context);
  const sweep: FifoHandler['sweep'] = async (stream, places) => {
    if (stream === undefined && !(await ordered.opened())) return noSweep;
    return (await ordered()).sweep?.(stream, places) ?? noSweep;
  };
  return Object.assign(handle, { sweep });
}
