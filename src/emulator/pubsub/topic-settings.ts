import { invalidArgument } from '../core/grpc.ts';
import { checkedIngestion, type IngestionSettings } from './ingestion.ts';
import { checkRetention, type Duration, refuseTransforms } from './settings.ts';
import type { SchemaSettings } from './topic-schema.ts';

/** The topic fields that the emulator uses, in their wire format. */
export type TopicSettings = {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly messageRetentionDuration: Duration | null;
  readonly kmsKeyName: string;
  readonly schemaSettings?: SchemaSettings | null;
  readonly ingestionDataSourceSettings?: IngestionSettings | null;
} & Readonly<Record<string, unknown>>;

/** Validates topic settings, except the schema, and fills in the fields that the service sets. */
export function normalizedTopic(asked: TopicSettings): TopicSettings {
  checkKey(asked.kmsKeyName);
  refuseTransforms(asked);
  checkRetention(asked.messageRetentionDuration);
  const ingestion = asked.ingestionDataSourceSettings;
  return {
    ...asked,
    ingestionDataSourceSettings: ingestion ? checkedIngestion(ingestion) : null,
    state: 'ACTIVE',
  };
}

/**
 * Validates a KMS key name. Like the storage policy, the key is only stored: the emulator encrypts
 * nothing and has no regions.
 */
function checkKey(name: string): void {
  if (name && !/^projects\/[^/]+\/locations\/[^/]+\/keyRings\/[^/]+\/cryptoKeys\/[^/]+$/.test(name))
    throw invalidArgument(
      `kms_key_name is "${name}"; it must be projects/PROJECT/locations/LOCATION/keyRings/RING/cryptoKeys/KEY`,
    );
}

const changeable = new Map([
  ['message_storage_policy', 'messageStoragePolicy'],
  ['kms_key_name', 'kmsKeyName'],
  ['labels', 'labels'],
  ['message_retention_duration', 'messageRetentionDuration'],
  ['schema_settings', 'schemaSettings'],
  ['ingestion_data_source_settings', 'ingestionDataSourceSettings'],
]);
const changeableOfSchema = new Map<string, keyof SchemaSettings>([
  ['schema_settings.schema', 'schema'],
  ['schema_settings.encoding', 'encoding'],
  ['schema_settings.first_revision_id', 'firstRevisionId'],
  ['schema_settings.last_revision_id', 'lastRevisionId'],
]);
const noSchema: SchemaSettings = {
  schema: '',
  encoding: 'ENCODING_UNSPECIFIED',
  firstRevisionId: '',
  lastRevisionId: '',
};

/** Changes only the fields in the update mask. */
export function updatedTopic(
  current: TopicSettings,
  asked: TopicSettings,
  paths: readonly string[],
): TopicSettings {
  if (paths.length === 0) throw invalidArgument('update_mask is empty');
  const changed = (topic: TopicSettings, path: string): TopicSettings => {
    const [field, ofSchema] = [changeable.get(path), changeableOfSchema.get(path)];
    if (field) return { ...topic, [field]: asked[field] };
    if (!ofSchema) throw invalidArgument(`update_mask names "${path}", which cannot be changed`);
    return {
      ...topic,
      schemaSettings: {
        ...(topic.schemaSettings ?? noSchema),
        [ofSchema]: (asked.schemaSettings ?? noSchema)[ofSchema],
      },
    };
  };
  return normalizedTopic(paths.reduce(changed, current));
}
