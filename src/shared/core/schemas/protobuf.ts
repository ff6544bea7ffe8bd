import protobuf from 'protobufjs';
import { doubting, type Language } from './language.ts';
import { messageIn, parseExactly } from './proto-json.ts';
import { checkBinary } from './protobuf-binary.ts';

const isOfExtension = /the unknown field "\[/;
/** Some parsers take `"1e3"` and `"1.0"` for whole numbers. */
const quotedFraction = /"-?\d*(\.\d*|(\.\d*)?[eE][+-]?\d+)"/;

/**
 * protobufjs parses definitions and the wire format. Its conversions accept nearly anything, so
 * messages are validated against their fields here.
 */
export const protocolBuffers: Language<protobuf.Type> = {
  parse(definition) {
    const { root, imports, weakImports } = protobuf.parse(definition, { keepCase: true });
    if (imports || weakImports) throw new Error('it has an import; a schema must stand alone');
    root.resolveAll();
    const types = messagesIn(root);
    const [type] = types;
    if (!type || types.length > 1)
      throw new Error(
        `it has ${types.length} top-level messages; it must have one, with others nested in it`,
      );
    checkNumbers(type);
    return type;
  },
  checkJson: (type, text) =>
    doubting(
      ({ message }) =>
        isOfExtension.test(message) || (/number/.test(message) && quotedFraction.test(text)),
      () => messageIn(type, 'message', parseExactly(text)),
    ),
  checkBinary,
  checkRevision: (before, next) => checkRevision(before, next, new Set()),
};

const messagesIn = ({ nestedArray }: protobuf.NamespaceBase): protobuf.Type[] =>
  nestedArray.flatMap((one) => {
    if (one instanceof protobuf.Type) return [one];
    return one instanceof protobuf.Namespace ? messagesIn(one) : [];
  });

function checkNumbers(type: protobuf.Type): void {
  const wrong = type.fieldsArray.find(
    ({ id }) => id < 1 || id >= 2 ** 29 || (id >= 19_000 && id < 20_000),
  );
  if (wrong) throw new Error(`field ${wrong.name} cannot have the number ${wrong.id}`);
  for (const nested of messagesIn(type)) checkNumbers(nested);
}

const shapeOf = (field: protobuf.Field): string =>
  [
    field.name,
    field.resolvedType?.name ?? field.type,
    field.repeated,
    field.required,
    field instanceof protobuf.MapField && field.keyType,
  ].join();

/** A revision may add or remove fields that are not required, but may not change a field. */
function checkRevision(before: protobuf.Type, next: protobuf.Type, seen: Set<protobuf.Type>): void {
  if (seen.has(before)) return;
  seen.add(before);
  for (const { id, name, required } of [...before.fieldsArray, ...next.fieldsArray]) {
    const [was, is] = [before.fieldsById[id], next.fieldsById[id]];
    if (was && is) {
      if (shapeOf(was) !== shapeOf(is)) throw new Error(`field ${name} is changed`);
      if (was.resolvedType instanceof protobuf.Type && is.resolvedType instanceof protobuf.Type)
        checkRevision(was.resolvedType, is.resolvedType, seen);
    } else if (required) throw new Error(`the required field ${name} is added or removed`);
    else if (Object.hasOwn(before.fields, name) && Object.hasOwn(next.fields, name))
      throw new Error(`field ${name} has another number`);
  }
}
