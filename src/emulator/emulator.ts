import type { Faults } from './core/faults.ts';
import type { Identity } from './core/oidc.ts';
import type { Time } from './core/time.ts';
import type { FirestoreEmulator } from './firestore/service.ts';
import type { Account } from './iam/accounts.ts';
import type { PermissionUse } from './iam/authority.ts';
import type { Grant } from './iam/grants.ts';
import type { PubsubEmulator } from './pubsub/service.ts';
import type { TasksEmulator } from './tasks/service.ts';
import type { Unfinished, UnfinishedQuery } from './unfinished.ts';

export type Served<Service> = Service & { readonly address: string };

export type Emulator<T extends Time = Time> = {
  /**
   * The environment variables that a process must set before it creates its first client. Its calls
   * run as the owner, with every permission.
   */
  readonly env: Readonly<Record<string, string>>;
  readonly pubsub: Served<PubsubEmulator>;
  readonly firestore: Served<FirestoreEmulator>;
  readonly tasks: Served<TasksEmulator>;
  /**
   * The public side of the App Engine app, which strips headers that outside callers may not set.
   * Defined if `appEngineUrl` is given.
   */
  readonly appEngine: { readonly url: string } | undefined;
  /** The clock of all three services. */
  readonly time: T;
  /** Injects faults while the emulator runs. */
  readonly faults: Faults;
  /** Issues the tokens for push requests and tasks. */
  readonly identity: Identity;
  /**
   * Creates an account, or replaces its grants. Bindings that SetIamPolicy has set count too.
   * Accounts outlast `reset`.
   * @throws Error without `strict`, and for an unknown role or a malformed name
   */
  account(email: string, grants?: readonly Grant[]): Promise<Account>;
  /**
   * The distinct permissions that allowed calls have used since the start, sorted.
   * @throws Error without `strict`
   */
  permissionsUsed(): readonly PermissionUse[];
  /**
   * The distinct permissions that denied calls have lacked since the start, sorted.
   * @throws Error without `strict`
   */
  permissionsDenied(): readonly PermissionUse[];
  /**
   * The deliveries and tasks of a project that are due or under way. `ptk.settled()` waits until
   * there are none.
   */
  unfinished(query: UnfinishedQuery): readonly Unfinished[];
  /**
   * Deletes all topics, documents, queues and tombstones, and restores the initial faults. With
   * `database`, clears only that Firestore database. Resolves once the change is in the data
   * folder, if there is one.
   */
  reset(database?: string): Promise<void>;
  /**
   * Resolves once the emulator has closed, by `close()` or by `POST /shutdown`; rejects if its last
   * changes could not be written.
   */
  readonly closed: Promise<void>;
  close(): Promise<void>;
};
