import type { PubSub } from '@google-cloud/pubsub';
import type { Settings } from '../../runtime/config/settings.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import type { CloudAdmin } from '../../shared/backends/google/admin.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { Asking } from './ask.ts';
import type { Scope } from './decide-scope.ts';
import type { DeployedFunction } from './terraform-output.ts';

/** What the steps of `doctor --live` share. */
export type Live = {
  readonly place: Asking;
  readonly settings: Settings;
  readonly environment: Environment;
  readonly scope: Scope;
  readonly functions: readonly DeployedFunction[];
  /** The email of the account that doctor runs as; `unknownAccount` if the email is unknown. */
  readonly account: string;
  /** True on an emulator that is known to enforce no permissions. */
  readonly allowsAll?: boolean;
  /**
   * The clients and stores for checks and cleanup. The test messages use a second set, which is
   * closed before the cleanup.
   */
  readonly runtime: OpenRuntime;
  readonly pubsub: PubSub;
  readonly admin: CloudAdmin;
  /** Absent on an emulator, which has no Cloud Scheduler. */
  readonly readJobs: CloudAdmin['jobs'] | undefined;
};

/** The placeholder for a personal account, whose email is unknown. */
export const unknownAccount = 'ACCOUNT';

/** The IAM member to name when suggesting a role that only `doctor` uses. */
export const memberOf = ({ account }: Live): string =>
  account === unknownAccount ? 'user:EMAIL' : account;
