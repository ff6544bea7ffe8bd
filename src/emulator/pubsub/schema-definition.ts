import { avro } from '../../shared/core/schemas/avro.ts';
import { checkMessage, type Language } from '../../shared/core/schemas/language.ts';
import { protocolBuffers } from '../../shared/core/schemas/protobuf.ts';
import { invalidArgument, overLimit } from '../core/grpc.ts';

export type Definition = { readonly type: string; readonly definition: string };

const maxDefinitionBytes = 300 * 1_024;

/** @throws INVALID_ARGUMENT */
export function checkDefinition(schema: Definition | null | undefined): Definition {
  if (!schema) throw invalidArgument('schema is missing');
  const bytes = Buffer.byteLength(schema.definition);
  if (bytes > maxDefinitionBytes)
    throw overLimit(`the schema definition takes ${bytes} bytes`, maxDefinitionBytes);
  const reason = checksFor(schema).definition(schema);
  if (reason !== undefined)
    throw invalidArgument(`the schema definition is not valid ${schema.type}: ${reason}`);
  return schema;
}

/** @throws INVALID_ARGUMENT if the new revision would break existing publishers or subscribers */
export function checkCompatible(before: Definition, next: Definition): void {
  const reason =
    before.type === next.type
      ? checksFor(next).revision(before, next)
      : `it is ${next.type}, not ${before.type}`;
  if (reason !== undefined)
    throw invalidArgument(`the revision is incompatible with the one before: ${reason}`);
}

export function checkEncoding(encoding: string): void {
  if (encoding !== 'JSON' && encoding !== 'BINARY')
    throw invalidArgument(`the encoding is ${encoding}; it must be JSON or BINARY`);
}

/**
 * Returns the first schema that the data matches.
 * @throws INVALID_ARGUMENT if it matches none, with the reason from the first schema
 */
export function firstFitting<Schema extends Definition>(
  schemas: readonly Schema[],
  encoding: string,
  data: Buffer,
): Schema {
  let first: string | undefined;
  for (const schema of schemas) {
    const reason = checksFor(schema).message(schema, encoding, data);
    if (reason === undefined) return schema;
    first ??= reason;
  }
  throw invalidArgument(`Message failed schema validation as ${encoding}: ${first}`);
}

/**
 * The checks of one schema language. Each returns the reason for a rejection, or undefined. A
 * definition is parsed once, on first use.
 */
function createChecks<Parsed>(language: Language<Parsed>) {
  const known = new WeakMap<Definition, Parsed>();
  const parsed = (schema: Definition) =>
    known.getOrInsertComputed(schema, () => language.parse(schema.definition));
  return {
    definition: (schema: Definition) => thrownBy(() => parsed(schema)),
    revision: (before: Definition, next: Definition) =>
      thrownBy(() => language.checkRevision(parsed(before), parsed(next))),
    message: (schema: Definition, encoding: string, data: Buffer) =>
      thrownBy(() => checkMessage(language, parsed(schema), encoding, data)),
  };
}

const languages = new Map([
  ['AVRO', createChecks(avro)],
  ['PROTOCOL_BUFFER', createChecks(protocolBuffers)],
]);

function checksFor({ type }: Definition) {
  const reasons = languages.get(type);
  if (!reasons)
    throw invalidArgument(`the schema type is ${type}; it must be AVRO or PROTOCOL_BUFFER`);
  return reasons;
}

function thrownBy(check: () => unknown): string | undefined {
  try {
    check();
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
