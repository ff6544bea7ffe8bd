import type { Store } from '../../shared/backends/store/store.ts';
import { withStoreTimeouts } from '../../shared/core/time.ts';
import { becameDeadLetter } from '../../shared/delay/decide.ts';
import { fifoOptions, type Gaps } from '../../shared/fifo/options.ts';
import type { RuntimeContext } from '../context/context.ts';

/** A key has one ledger record for each id under which it was delayed. */
const delaysPerKey = 100;

/**
 * Where a consumer looks up a missing sequence number: the outbox, and for a delayed message the
 * delay ledger.
 */
export function gapsOf({ system }: Pick<RuntimeContext, 'system'>, store: Store<unknown>) {
  const delayOf: NonNullable<Gaps['delayOf']> = async (
    { stream, epoch, seq },
    { key, dueAtMs },
  ) => {
    const queries = withStoreTimeouts(
      store.inspect.begin(),
      system.clock,
      fifoOptions.storeTimeoutMs.default,
    );
    const delays = await queries.delaysOfKey(key, delaysPerKey);
    const found = delays.find(
      ({ seqRef }) =>
        seqRef?.stream === stream && seqRef.epoch === epoch && seqRef.sequence === seq,
    );
    // This message will never arrive either, and a topic with a schema has rejected its tombstone
    // too.
    if (found && becameDeadLetter(found)) return { ...found, state: 'cancelled' };
    if (found || (delays.length < delaysPerKey && !queries.summary().lacksIndex)) return found;
    // The record may exist, and still be pending.
    return { state: 'pending', dueAtMs, writtenAtMs: 0 };
  };
  return { ledger: store.streams, delayOf };
}
