import { invalidArgument } from '../core/grpc.ts';
import { within } from './ranges.ts';

type BigqueryConfig = {
  readonly table: string;
  readonly useTopicSchema: boolean;
  readonly useTableSchema: boolean;
};
type CloudStorageConfig = {
  readonly bucket: string;
  readonly filenameSuffix: string;
  readonly maxDuration: { readonly seconds: string } | null;
  readonly maxBytes: string;
  readonly maxMessages: string;
};
type BigtableConfig = { readonly table: string };

/** The services that a subscription may write its messages to. */
export type Exports = {
  readonly bigqueryConfig?: BigqueryConfig | null;
  readonly cloudStorageConfig?: CloudStorageConfig | null;
  readonly bigtableConfig?: BigtableConfig | null;
};

/** The export settings, keyed by their names in an update mask. */
export const exportFields = {
  bigquery_config: 'bigqueryConfig',
  cloud_storage_config: 'cloudStorageConfig',
  bigtable_config: 'bigtableConfig',
} as const satisfies Record<string, keyof Exports>;

/** Validates export settings. They are only stored: the emulator writes to no other service. */
export function checkedExports({
  bigqueryConfig,
  cloudStorageConfig,
  bigtableConfig,
}: Exports): Exports {
  return {
    bigqueryConfig: kept(bigqueryConfig, checkBigquery),
    cloudStorageConfig: kept(cloudStorageConfig, checkCloudStorage),
    bigtableConfig: kept(bigtableConfig, checkBigtable),
  };
}

/**
 * Validates an export config and returns the form to store. Returns null for an empty config, which
 * clients send to remove an export.
 */
function kept<Config extends object>(
  config: Config | null | undefined,
  check: (config: Config) => void,
): Config | null {
  if (
    !config ||
    Object.entries(config).every(([field, value]) => field === 'state' || !value || value === '0')
  )
    return null;
  check(config);
  return { ...config, state: 'ACTIVE' };
}

function checkBigquery({ table, useTopicSchema, useTableSchema }: BigqueryConfig): void {
  if (!table) throw invalidArgument('bigquery_config has no table');
  if (!/^.+[.:][^.:]+\.[^.:]+$/.test(table))
    throw invalidArgument(`bigquery_config.table is "${table}"; it must be PROJECT.DATASET.TABLE`);
  if (useTopicSchema && useTableSchema)
    throw invalidArgument('bigquery_config may set use_topic_schema or use_table_schema, not both');
}

function checkCloudStorage({
  bucket,
  filenameSuffix,
  maxDuration,
  maxBytes,
  maxMessages,
}: CloudStorageConfig): void {
  if (!bucket || bucket.includes('/'))
    throw invalidArgument(
      `cloud_storage_config.bucket is "${bucket}"; it must be the name of a bucket, without gs://`,
    );
  if (filenameSuffix.endsWith('/'))
    throw invalidArgument('cloud_storage_config.filename_suffix must not end in "/"');
  if (maxDuration)
    within('cloud_storage_config.max_duration in seconds', Number(maxDuration.seconds), [60, 600]);
  if (Number(maxBytes))
    within('cloud_storage_config.max_bytes', Number(maxBytes), [1_000, 10 * 2 ** 30]);
  if (Number(maxMessages))
    within('cloud_storage_config.max_messages', Number(maxMessages), [
      1_000,
      Number.POSITIVE_INFINITY,
    ]);
}

function checkBigtable({ table }: BigtableConfig): void {
  if (!table) throw invalidArgument('bigtable_config has no table');
}
