import { isUtf8 } from 'node:buffer';
import protobuf from 'protobufjs';
import { Uncertain } from './language.ts';

/** A field of a message, or the key or the value of a map. */
type FieldShape = Pick<protobuf.Field, 'name' | 'type' | 'resolvedType' | 'repeated'>;

const wire = { varint: 0, sized: 2, group: 3 } as const;
const scalarWire: Readonly<Record<string, number>> = protobuf.types.basic;

/** @throws Error where a parser of Protocol Buffers would refuse the bytes */
export function checkBinary(type: protobuf.Type, data: Uint8Array): void {
  const present = readFields(type.fieldsById, data);
  const missing = type.fieldsArray.find(({ id, required }) => required && !present.has(id));
  if (missing) throw new Error(`the required field ${missing.name} is missing`);
}

/**
 * Reads a message, and returns the numbers of its known fields. A field with the wrong wire type
 * counts as unknown, and unknown fields are skipped.
 */
function readFields(fields: Readonly<Record<number, FieldShape>>, data: Uint8Array): Set<number> {
  const present = new Set<number>();
  for (const reader = protobuf.Reader.create(data); reader.pos < reader.len;) {
    const tag = reader.uint32();
    const [id, wireType] = [tag >>> 3, tag & 7];
    if (id === 0) throw new Error('a field has the number 0');
    const field = fields[id];
    if (field && wireType === wireOf(field)) present.add(id);
    if (field && wireType === wire.sized) checkSized(field, reader.bytes());
    else reader.skipType(wireType);
  }
  return present;
}

function wireOf(field: FieldShape): number {
  if (field.resolvedType instanceof protobuf.Enum) return wire.varint;
  return (
    scalarWire[field.type] ??
    (field instanceof protobuf.Field && field.delimited ? wire.group : wire.sized)
  );
}

function checkSized(field: FieldShape, bytes: Uint8Array): void {
  const { name, type, resolvedType, repeated } = field;
  if (field instanceof protobuf.MapField) {
    readFields(
      {
        1: { name, type: field.keyType, resolvedType: null, repeated },
        2: { name, type, resolvedType, repeated },
      },
      bytes,
    );
  } else if (resolvedType instanceof protobuf.Type) checkBinary(resolvedType, bytes);
  // Only proto3 requires UTF-8.
  else if (type === 'string' && !isUtf8(bytes)) throw new Uncertain(`field ${name} is not UTF-8`);
  else if (repeated && wireOf(field) !== wire.sized) {
    for (const packed = protobuf.Reader.create(bytes); packed.pos < packed.len;)
      packed.skipType(wireOf(field));
  }
}
