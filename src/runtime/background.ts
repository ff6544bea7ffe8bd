import { startDueWork } from '../shared/core/due-work.ts';
import { lazy } from '../shared/core/lazy.ts';
import { readOptions } from '../shared/core/options.ts';
import { outboxOptions } from '../shared/outbox/options.ts';
import { createRelay, type RelayPass, startRelay } from '../shared/outbox/relay.ts';
import { watchAbandonedDelays } from './abandoned-delays.ts';
import type { Context } from './context.ts';
import type { DelayParts } from './delays.ts';

const expireEveryMs = 60_000;

/** Work that no request waits for: the outbox relay, tasks that a publisher did not create, and the deletion of expired rows. */
export function createBackground<Transaction>(context: Context<Transaction>, delays: DelayParts<Transaction>) {
  const { config, publisher, system, log } = context;

  const relayParts = async (tuning = config.tuning) => {
    const options = readOptions(outboxOptions, {}, tuning);
    const { streams, relayLeases: leases } = await context.store();
    return { streams, leases, publisher, system, log, options };
  };

  /** Starts all timers. @param onPass called after each pass of the relay that did something */
  const run = async (onPass?: (pass: RelayPass) => void) => {
    const relay = startRelay({ ...(await relayParts()), ...(onPass && { onPass }) });
    const store = await context.store();
    const pass = store.expire?.bind(store);
    const expiry =
      pass && startDueWork({ name: 'the expiry', pass, watch: () => () => {}, pollMs: () => expireEveryMs, clock: system.clock, log });
    const abandoned = config.relays ? watchAbandonedDelays(context, store, delays.transactional) : undefined;
    // Once the delays are open, they create every task that is missing.
    void delays.whenOpen.then(() => abandoned?.stop());
    return { stop: () => Promise.all([abandoned?.stop(), relay.stop(), expiry?.stop()]) };
  };
  const running = lazy(run);

  return {
    run,
    /** Runs the timers until `stop`, if this process relays. */
    start: async (): Promise<void> => void (config.relays && (await running())),
    stop: async () => (await running.opened())?.stop(),
    /** For programs without timers. @returns makes one pass of the relay, and deletes one batch of expired rows */
    async relayOnce(tuning?: typeof config.tuning): Promise<ReturnType<typeof createRelay>> {
      const relay = createRelay(await relayParts(tuning));
      return async (how) => {
        const pass = await relay(how);
        await (await context.store()).expire?.();
        return pass;
      };
    },
  };
}
