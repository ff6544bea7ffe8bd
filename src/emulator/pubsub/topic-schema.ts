import { invalidArgument, notFound } from '../core/grpc.ts';
import type { MessageContent } from './messages.ts';
import { checkEncoding, firstFitting } from './schema-definition.ts';
import { revisionOf, revisionsBetween } from './schema-revisions.ts';
import type { Schemas } from './schema-store.ts';

/** A topic's schema settings in their wire format. */
export type SchemaSettings = {
  readonly schema: string;
  readonly encoding: string;
  readonly firstRevisionId: string;
  readonly lastRevisionId: string;
};

/** The schema name that a topic reports after its schema is deleted. */
export const deletedSchema = '_deleted-schema_';

/**
 * Validates a topic's schema settings. A revision bound that is unchanged from `before` stays valid
 * even if that revision was deleted.
 */
export function checkSchemaSettings(
  schemas: Schemas,
  requested: SchemaSettings,
  before?: SchemaSettings | null,
): void {
  const schema = schemas.get(requested.schema);
  checkEncoding(requested.encoding);
  for (const bound of ['firstRevisionId', 'lastRevisionId'] as const) {
    const isUnchanged = before?.schema === requested.schema && before[bound] === requested[bound];
    if (requested[bound] && !isUnchanged) revisionOf(schema, requested[bound]);
  }
  if (revisionsBetween(schema, requested.firstRevisionId, requested.lastRevisionId).length === 0)
    throw invalidArgument(
      `no revision lies from first_revision_id "${requested.firstRevisionId}" to last_revision_id "${requested.lastRevisionId}"`,
    );
}

/**
 * Validates the messages, and adds attributes that name the newest revision that each message
 * matches.
 *
 * @throws INVALID_ARGUMENT if a message matches no revision
 */
export function validated(
  schemas: Schemas,
  settings: SchemaSettings,
  messages: readonly MessageContent[],
): MessageContent[] {
  const { schema, encoding, firstRevisionId, lastRevisionId } = settings;
  if (schema === deletedSchema) throw notFound('the schema of the topic is deleted');
  const revisions = revisionsBetween(schemas.get(schema), firstRevisionId, lastRevisionId);
  if (revisions.length === 0)
    throw notFound(`every revision of ${schema} that the topic allows is deleted`);
  return messages.map((message) => ({
    ...message,
    attributes: {
      ...message.attributes,
      googclient_schemaname: schema,
      googclient_schemaencoding: encoding,
      googclient_schemarevisionid: firstFitting(revisions, encoding, message.data).revisionId,
    },
  }));
}
