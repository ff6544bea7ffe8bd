import type { Faults } from './core/faults.ts';
import type { Identity } from './core/oidc.ts';
import type { Time } from './core/time.ts';
import type { FirestoreEmulator } from './firestore/service.ts';
import type { PubsubEmulator } from './pubsub/service.ts';
import type { TasksEmulator } from './tasks/service.ts';

export type Served<Service> = Service & { readonly address: string };

export type Emulator<T extends Time = Time> = {
  /** What a client's process needs in its environment, before it builds its first client. */
  readonly env: Readonly<Record<string, string>>;
  readonly pubsub: Served<PubsubEmulator>;
  readonly firestore: Served<FirestoreEmulator>;
  readonly tasks: Served<TasksEmulator>;
  /** The public side of the App Engine app, which strips what outsiders may not set; there is one where `appEngineUrl` is given. */
  readonly appEngine: { readonly url: string } | undefined;
  readonly time: T;
  readonly faults: Faults;
  /** Makes the tokens of pushes and tasks. */
  readonly identity: Identity;
  /**
   * Everything as it was at the start: no topic, document, queue or tombstone, and the faults of the beginning; with its name, one
   * Firestore database alone. Resolves once a data folder holds that too.
   */
  reset(database?: string): Promise<void>;
  /** Resolves once it has closed, by `close()` or by `POST /shutdown`; rejects where its last changes could not be written. */
  readonly closed: Promise<void>;
  close(): Promise<void>;
};
