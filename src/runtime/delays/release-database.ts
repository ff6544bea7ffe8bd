import { invalid, textOf } from '../../shared/core/errors.ts';
import type { RecordStore } from '../../shared/core/ports.ts';
import {
  isReleaseRecorded,
  type ReleaseAddress,
  type ReleaseRecord,
  recordRelease,
} from '../../shared/delay/release-record.ts';
import { type Config, terraformDatabase } from '../config/config.ts';
import type { RuntimeContext } from '../context/context.ts';
import { probe } from '../context/readiness.ts';

type Parts = Pick<RuntimeContext, 'config' | 'system' | 'log' | 'readTerraformStore'> & {
  store(): Promise<{ readonly releases: RecordStore<ReleaseRecord> }>;
};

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
  await inTime(parts, record()).catch((error: unknown) =>
    parts.log.warn(
      { reason: textOf(error) },
      'could not record which database the release service reads',
    ),
  );
}

/**
 * `connect` and Terraform have different default databases, and a release service cannot publish
 * what another database holds. A program that may not read Terraform's database passes this check;
 * the release service then logs the mismatch and retries the task.
 * @throws INVALID_SETTINGS if this program names no database, and its release service is known to
 * read Terraform's
 */
export async function checkReleaseDatabase(parts: Parts): Promise<void> {
  const { config, readTerraformStore } = parts;
  const [address] = addressesOf(config);
  if (!config.delays.mayMissRelease || !readTerraformStore || !address) return;
  const isElsewhere = async () =>
    !(await isReleaseRecorded((await parts.store()).releases, address)) &&
    (await readTerraformStore(({ releases }) =>
      inTime(parts, isReleaseRecorded(releases, address)),
    ));
  if (await inTime(parts, isElsewhere()).catch(() => false))
    throw invalid(
      `the release service for ${address.queue} reads the database ${terraformDatabase} and this program writes to (default), so a delayed message would never be published: set FIRESTORE_DATABASE=${terraformDatabase}`,
    );
}
