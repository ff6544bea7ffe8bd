import { invalidArgument } from '../core/grpc.ts';

/** A topic's ingestion settings in their wire format. `source` names the field that is set. */
export type IngestionSettings = { readonly source?: string } & Readonly<Record<string, unknown>>;

const required: Readonly<Record<string, readonly string[]>> = {
  awsKinesis: ['streamArn', 'consumerArn', 'awsRoleArn', 'gcpServiceAccount'],
  awsMsk: ['clusterArn', 'topic', 'awsRoleArn', 'gcpServiceAccount'],
  confluentCloud: ['bootstrapServer', 'clusterId', 'topic', 'identityPoolId', 'gcpServiceAccount'],
  cloudStorage: ['bucket'],
};

/** Validates ingestion settings. They are only stored: the emulator never calls the source. */
export function checkedIngestion(asked: IngestionSettings): IngestionSettings {
  const { source } = asked;
  if (!source) throw invalidArgument('ingestion_data_source_settings names no source');
  const fields = asked[source] as Readonly<Record<string, unknown>>;
  const missing = required[source]?.filter((field) => !fields[field]) ?? [];
  if (missing.length > 0)
    throw invalidArgument(`the ingestion source ${source} lacks ${missing.join(', ')}`);
  return { ...asked, [source]: { ...fields, state: 'ACTIVE' } };
}
