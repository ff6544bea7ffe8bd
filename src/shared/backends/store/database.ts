import type { Log, System } from '../../core/ports.ts';
import type { Store } from './store.ts';

export type DatabaseParts = {
  readonly system: System;
  readonly log: Log;
  /**
   * The time of an embedded emulator while it differs from real time. The store then uses it in
   * place of the server's clock.
   */
  readonly simulatedNowMs?: (() => number | undefined) | undefined;
  /**
   * Where the messages go. A database that has served a project on Google Cloud refuses an
   * emulator.
   */
  readonly broker?: 'emulator' | { readonly cloudProject: string } | undefined;
};

/** A store with the connections that it has opened. */
export type OpenedStore<Transaction> = Store<Transaction> & { close(): Promise<void> };

/**
 * The type of the `database` option of `connect`. Several connections can share a database. Its
 * members are internal.
 * @typeParam Transaction the transaction type that handlers receive
 */
export type Database<Transaction> = {
  /** The user has not said where the toolkit's tables are. */
  readonly hasDefaultSchema?: boolean;
  /** Opens the store without sending a request. */
  openStore(parts: DatabaseParts): OpenedStore<Transaction>;
  /**
   * Returns a separate, empty database for one test or private emulator, without sending a request.
   * Databases that share their data also share it under the same `testId`. `drop` also removes what
   * killed processes have left.
   */
  temporary?(
    testId?: string,
  ): Database<Transaction> & { drop(parts: DatabaseParts): Promise<void> };
};
