// What a publisher loads to check messages itself. The emulator rejects a message whose validity is
// in doubt; a publisher must accept it, because the topic may.

import { asBuffer } from '../message.ts';
import { avro } from './avro.ts';
import { checkMessage, type Language, Misfit, Uncertain } from './language.ts';
import { protocolBuffers } from './protobuf.ts';

/** Says why data does not fit, without quoting it; `undefined` if it fits or may fit. */
type Validator = (encoding: string, data: Uint8Array) => string | undefined;

/** @throws Error for a definition that cannot be read */
export function validatorOf(schema: {
  readonly type: string;
  readonly definition: string;
}): Validator {
  if (schema.type === 'AVRO') return validatorIn(avro, schema.definition);
  if (schema.type === 'PROTOCOL_BUFFER') return validatorIn(protocolBuffers, schema.definition);
  throw new Error(`its type is ${schema.type}`);
}

function validatorIn<Parsed>(language: Language<Parsed>, definition: string): Validator {
  const parsed = language.parse(definition);
  return (encoding, data) => {
    if (encoding !== 'JSON' && encoding !== 'BINARY') return undefined;
    try {
      const bytes = asBuffer(data);
      checkMessage(language, parsed, encoding, bytes);
      return undefined;
    } catch (error) {
      const { message } = error as Error;
      if (error instanceof Uncertain || /call stack size/.test(message)) return undefined;
      if (error instanceof SyntaxError) return 'the data is not JSON';
      return error instanceof Misfit ? error.withoutValue : message;
    }
  };
}
