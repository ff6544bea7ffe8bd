import type { Store } from '../../shared/backends/store/store.ts';
import { invalid } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import {
  isReleaseRecorded,
  type ReleaseAddress,
  recordRelease,
} from '../../shared/delay/release-record.ts';
import { type Config, terraformDatabase } from '../config/config.ts';
import type { RuntimeContext } from '../context/context.ts';
import { probe } from '../context/readiness.ts';

type Parts = Pick<RuntimeContext, 'config' | 'system' | 'log' | 'readTerraformStore' | 'store'>;

const addressesOf = ({ delays: { queues, release } }: Config): ReleaseAddress[] =>
  'url' in release ? [] : queues.map((queue) => ({ queue, service: release.service ?? '' }));

const inTime = <T>({ config, system }: Parts, work: Promise<T>): Promise<T> =>
  probe(config.settings, system.clock, 'the database', work);

/**
 * Records, for `checkReleaseDatabase`, that the deployed release service reads this database. It
 * never throws.
 */
export async function recordReleaseDatabase(parts: Parts): Promise<void> {
  const record = async () => {
    const { releases } = await parts.store();
    await Promise.all(addressesOf(parts.config).map((address) => recordRelease(releases, address)));
  };
  await inTime(parts, record()).catch(
    logFailure(parts.log, 'warn', 'could not record which database the release service reads'),
  );
}

/**
 * Without `release`, tasks go to App Engine. This warns if no release service there has recorded
 * itself in this program's database. `connect` and Terraform have different default databases, and
 * a release service cannot publish what another database holds, so that case is an error. A
 * database that cannot be read passes the check.
 * @throws INVALID_SETTINGS if this program names no database, and its release service is known to
 * read Terraform's
 */
export async function checkReleaseDatabase(parts: Parts): Promise<void> {
  const { config, readTerraformStore, log } = parts;
  const [address] = addressesOf(config);
  if (!config.delays.checksRelease || !address) return;
  const isRecordedIn = ({ releases }: Pick<Store<unknown>, 'releases'>) =>
    inTime(parts, isReleaseRecorded(releases, address));
  if (await inTime(parts, parts.store().then(isRecordedIn)).catch(() => true)) return;
  const isElsewhere =
    config.delays.mayMissRelease && (await readTerraformStore?.(isRecordedIn).catch(() => false));
  if (isElsewhere)
    throw invalid(
      `the release service for ${address.queue} reads the database ${terraformDatabase} and this program writes to (default), so a delayed message would never be published: set FIRESTORE_DATABASE=${terraformDatabase}`,
    );
  log.warn(
    { queue: address.queue, service: address.service || 'default' },
    'delayed messages go to a release service on App Engine that has never used this database, so they may never be published: deploy that service; or mount ptk.release and pass release: { url, account } to connect; or remove the queue, so that workers release them',
  );
}
