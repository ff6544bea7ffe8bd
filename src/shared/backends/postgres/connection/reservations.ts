import type { Pool, PoolClient } from 'pg';

/** Lets a statement take its place in a pool's queue before its text is known. */
export function createReservations(pool: Pool, connect: () => Promise<PoolClient>) {
  /** Settled already. A failure to connect thus becomes the error of the statement. */
  let reserved: Promise<PoolClient> | undefined;

  const take = () => {
    const taken = reserved;
    reserved = undefined;
    return taken;
  };

  return {
    /** `Driver.whenConnected`. */
    whenConnected(send: () => void) {
      if (pool.idleCount > pool.waitingCount) return send();
      const connecting = connect();
      const onSettled = () => {
        reserved = connecting;
        send();
        take()?.then(
          (unused) => unused.release(),
          () => {},
        );
      };
      connecting.then(onSettled, onSettled);
    },
    /** The reserved connection during a callback of `whenConnected`, and otherwise the next free one. */
    connect: (): Promise<PoolClient> => take() ?? connect(),
  };
}
