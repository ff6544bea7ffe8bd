import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import type { SetupFault, Store } from '../../shared/backends/store/store.ts';
import { errorCodeOf, ToolkitError, textOf } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import type { Log, System } from '../../shared/core/ports.ts';
import type { Config } from '../config/config.ts';
import { probe } from './readiness.ts';

type CheckExpiry = () => Promise<SetupFault | undefined>;

const describe = (faults: readonly SetupFault[]): string =>
  faults.map(({ what, command }) => `${what}: \`${command}\``).join('; ');

/** A project without a database, an account without access, and a database in Datastore mode. */
const absentCodes: readonly unknown[] = [
  grpcCode.notFound,
  grpcCode.permissionDenied,
  grpcCode.failedPrecondition,
];

/**
 * How long to cache the result that there is no database. A database may be created, or access
 * granted, at any time.
 */
export const absentMs = 600_000;

/** Finds out what the database lacks, such as an index, before background work fails on it. */
export interface StoreSetup {
  /**
   * Logs one warning with the fix. It never throws: a program may use nothing that needs what is
   * missing. A slow check continues in the background.
   * @param checkExpiry always runs in the background, and may fail
   */
  check(checkExpiry: CheckExpiry): Promise<void>;
  /**
   * Whether there is a database that this program may use. It costs one read, unless the answer is
   * known.
   * @throws if the database does not respond
   */
  exists(): Promise<boolean>;
  /** Resolves when `exists` first finds the database. */
  readonly found: Promise<void>;
  /**
   * Checks again only while something is known to be missing.
   * @throws NOT_FOUND if no relay could publish an outbox entry
   */
  requireRelay(): Promise<void>;
  /** The same for a delayed message without a task. */
  requireDelays(): Promise<void>;
}

export function createStoreSetup(
  config: Config,
  store: () => Promise<Pick<Store<unknown>, 'checkSetup' | 'ready'>>,
  system: System,
  log: Log,
): StoreSetup {
  let isThere = false;
  const found = Promise.withResolvers<void>();
  let absentUntilMs = config.lacksDatabase ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
  let faults: readonly SetupFault[] = [];
  const inTime = <T>(work: Promise<T>) =>
    probe(config.settings, system.clock, 'the database', work);
  const findFaults = async () => {
    faults = (await (await store()).checkSetup?.(config.projectId)) ?? [];
  };
  const requireNone = async (kind: 'stopsRelay' | 'stopsDelays', outcome: string) => {
    if (faults.some((fault) => fault[kind])) await inTime(findFaults());
    const found = faults.filter((fault) => fault[kind]);
    if (found.length > 0) throw new ToolkitError('NOT_FOUND', `${outcome}: ${describe(found)}`);
  };
  const report = async (checkExpiry: CheckExpiry) => {
    const expiry = checkExpiry().catch(
      logFailure(log, 'debug', 'the TTL policies could not be checked'),
    );
    try {
      await findFaults();
      if (faults.length > 0)
        log.warn(
          {},
          `the database is not set up, so streams, delays or transactions fail: ${describe(faults)}`,
        );
      else
        void expiry.then(
          (fault) =>
            fault && log.warn({}, `expired records are never deleted: ${describe([fault])}`),
        );
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'the database could not be checked');
    }
  };
  return {
    check: (checkExpiry: CheckExpiry): Promise<void> => inTime(report(checkExpiry)).catch(() => {}),
    async exists(): Promise<boolean> {
      if (isThere || system.clock.monotonicMs() < absentUntilMs) return isThere;
      try {
        await inTime((await store()).ready());
        isThere = true;
        found.resolve();
        return true;
      } catch (error) {
        if (errorCodeOf(error) !== 'INVALID_SETTINGS' && !absentCodes.includes(codeOf(error)))
          throw error;
        log.debug({ reason: textOf(error) }, 'there is no database, so no relay and no sweep runs');
        absentUntilMs = system.clock.monotonicMs() + absentMs;
        return false;
      }
    },
    found: found.promise,
    requireRelay: () => requireNone('stopsRelay', 'the message would stay in the outbox'),
    requireDelays: () => requireNone('stopsDelays', 'the delayed message would never be published'),
  };
}
