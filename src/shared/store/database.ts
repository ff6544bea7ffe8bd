import type { Log, System } from '../core/ports.ts';
import type { Store } from './store.ts';

export type DatabaseParts = {
  readonly system: System;
  readonly log: Log;
  /** The time of an embedded emulator while it differs from real time. The store then uses it in place of the server's clock. */
  readonly simulatedNowMs?: (() => number | undefined) | undefined;
  /** Where the messages go. A database that has served a project on Google Cloud refuses an emulator. */
  readonly broker?: 'emulator' | { readonly cloudProject: string } | undefined;
};

/** A store with the connections that it has opened. */
export type OpenedStore<Transaction> = Store<Transaction> & { close(): Promise<void> };

/**
 * What `connect` takes as `database`. Several connections may share one.
 * @typeParam Transaction what the handlers of transactions receive
 */
export type Database<Transaction> = {
  /** Sends no request. */
  openStore(parts: DatabaseParts): OpenedStore<Transaction>;
  /** An empty store beside this one, for one test. Sends no request. */
  temporary?(): Database<Transaction> & { drop(parts: DatabaseParts): Promise<void> };
};
