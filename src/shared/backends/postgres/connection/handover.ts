import type { Pool, PoolClient } from 'pg';
import { afterMicrotasks } from '../../../core/time.ts';
import type { Semaphore } from '../../../execution/semaphore.ts';
import type { Command, Row } from './driver.ts';

/** A connection whose transaction has begun. `count`: its transactions since it left the pool. */
export type Begun = {
  readonly client: PoolClient;
  readonly rows: readonly (readonly Row[])[];
  readonly count: number;
};

/** A handler's transaction that begins in the round trip of another's COMMIT. */
export type Successor = {
  readonly beginning: readonly Command[];
  readonly onError: (error: unknown) => void;
  /** @param begun `undefined` if the successor must get a connection from the pool */
  resolve(begun: Begun | undefined): void;
};

/** The pool gets a connection back this often, so that its `maxUses` and lifetime still apply. */
const mostTransactions = 50;

/**
 * Passes a connection from a handler that commits to a handler that waits for a connection. Under
 * load, a transaction then takes one round trip of its own.
 */
export function createHandover(pool: Pool, slots: Semaphore) {
  const offers: ((successor: Successor | undefined) => void)[] = [];
  /** Others wait for the pool, or its listeners may reset a session between two uses. */
  const mustReturn = () =>
    pool.waitingCount > 0 ||
    pool.ending ||
    pool.listenerCount('acquire') + pool.listenerCount('release') > 0;
  return {
    /**
     * Offers the connection of a transaction, and waits for no I/O before it calls `commit`.
     * @param commit gets the handler that has taken the connection, if any
     */
    async offer(count: number, commit: (successor?: Successor) => Promise<void>): Promise<void> {
      const endGrant = count < mostTransactions && !mustReturn() && slots.grantEarly();
      if (!endGrant) return commit();
      const successor = await new Promise<Successor | undefined>((resolve) => {
        offers.push(resolve);
        afterMicrotasks(() => {
          const index = offers.indexOf(resolve);
          if (index >= 0) offers.splice(index, 1)[0]?.(undefined);
        });
      });
      try {
        await commit(successor);
      } finally {
        successor?.resolve(undefined);
        endGrant();
      }
    },
    hasOffer: () => offers.length > 0,
    /** @returns `undefined` if no connection is on offer */
    accept(successor: Omit<Successor, 'resolve'>): Promise<Begun | undefined> | undefined {
      if (successor.beginning.some((command) => typeof command !== 'string' && command.mayFail))
        return undefined;
      const offer = offers.shift();
      return offer && new Promise((resolve) => offer({ ...successor, resolve }));
    },
  };
}
