import { invalidArgument, notFound } from '../core/grpc.ts';
import type { MessageContent } from './messages.ts';
import { revisionOf, revisionsBetween } from './schema-revisions.ts';
import type { Schemas } from './schema-store.ts';
import { checkEncoding, firstFitting } from './schemas/definition.ts';

/** As it stands on the wire. */
export type SchemaSettings = {
  readonly schema: string;
  readonly encoding: string;
  readonly firstRevisionId: string;
  readonly lastRevisionId: string;
};

/** What a topic has for its schema once that is gone. */
export const deletedSchema = '_deleted-schema_';

/** A bound that the topic had `before` may stay though its revision is deleted. */
export function checkSchemaSettings(schemas: Schemas, asked: SchemaSettings, before?: SchemaSettings | null): void {
  const schema = schemas.get(asked.schema);
  checkEncoding(asked.encoding);
  for (const bound of ['firstRevisionId', 'lastRevisionId'] as const) {
    const stays = before?.schema === asked.schema && before[bound] === asked[bound];
    if (asked[bound] && !stays) revisionOf(schema, asked[bound]);
  }
  if (revisionsBetween(schema, asked.firstRevisionId, asked.lastRevisionId).length === 0)
    throw invalidArgument(
      `no revision lies from first_revision_id "${asked.firstRevisionId}" to last_revision_id "${asked.lastRevisionId}"`,
    );
}

/**
 * The messages, each with the attributes that name the newest revision which it fits.
 *
 * @throws INVALID_ARGUMENT where one fits none
 */
export function validated(schemas: Schemas, settings: SchemaSettings, messages: readonly MessageContent[]): MessageContent[] {
  const { schema, encoding, firstRevisionId, lastRevisionId } = settings;
  if (schema === deletedSchema) throw notFound('the schema of the topic is deleted');
  const revisions = revisionsBetween(schemas.get(schema), firstRevisionId, lastRevisionId);
  if (revisions.length === 0) throw notFound(`every revision of ${schema} that the topic allows is deleted`);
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
