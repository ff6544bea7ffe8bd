import { expect, test } from 'vitest';
import { maxJsonLevels } from '../../../src/shared/core/json.ts';
import { validatorOf } from '../../../src/shared/core/schemas/validator.ts';

const inner = { type: 'record', name: 'Inner', namespace: 'shop', fields: [] };
const avro = (...fields: object[]) => ({
  type: 'AVRO',
  definition: JSON.stringify({ type: 'record', name: 'R', fields }),
});
const proto = (body: string, syntax = 'proto3') => ({
  type: 'PROTOCOL_BUFFER',
  definition: `syntax = "${syntax}"; message M { ${body} }`,
});
const int = avro({ name: 'n', type: 'int' });
const faultOf = (schema: ReturnType<typeof avro>, data: string | readonly number[]) =>
  typeof data === 'string'
    ? validatorOf(schema)('JSON', Buffer.from(data))
    : validatorOf(schema)('BINARY', Uint8Array.from(data));

test.each([
  [int, '{"n":"secret"}', 'message.n must be of type int'],
  [int, '{}', 'message.n is missing; it must be of type int'],
  [int, 'secret', 'the data is not JSON'],
  [int, [], 'there is no int at byte 0'],
  [
    proto('int32 n = 1;'),
    '{"n":"secret"}',
    expect.stringMatching(/^message.n must be a whole number/),
  ],
  [proto('int32 n = 1;'), [0, 0], 'a field has the number 0'],
])('data that does not fit is rejected without being quoted: %#', (schema, data, fault) => {
  expect(faultOf(schema, data)).toEqual(fault);
});

test.each([
  ['valid Avro', int, '{"n":1}'],
  ['valid protobuf', proto('int32 n = 1;'), [8, 1]],
  ['bytes after the record', int, [2, 2]],
  [
    'an omitted field with a default',
    avro({ name: 'n', type: ['null', 'int'], default: null }),
    '{}',
  ],
  ['a bare NaN', avro({ name: 'n', type: 'double' }), '{"n":NaN}'],
  ['a quoted infinity', avro({ name: 'n', type: 'double' }), '{"n":"-Infinity"}'],
  [
    'a branch without its namespace',
    avro({ name: 'n', type: ['null', inner] }),
    '{"n":{"Inner":{}}}',
  ],
  [
    'a logical type in a union',
    avro({ name: 'n', type: ['null', { type: 'long', logicalType: 'timestamp-millis' }] }),
    '{"n":{"long":1}}',
  ],
  [
    'nesting beyond the stack',
    avro({ name: 'n', type: ['null', 'R'] }),
    [...Array(50_000).fill(2), 0],
  ],
  ['an integer with an exponent', proto('int32 n = 1;'), '{"n":"1e3"}'],
  ['an extension', proto('extensions 9 to 10;', 'proto2'), '{"[shop.n]":1}'],
  ['a proto2 string that is not UTF-8', proto('optional string s = 1;', 'proto2'), [10, 1, 255]],
])('data that the topic may accept passes: %s', (_, schema, data) => {
  expect(faultOf(schema, data)).toBeUndefined();
});

test.each([int, proto('int32 n = 1;')])(
  'JSON that is nested too deeply to parse is left to the topic: $type',
  (schema) => {
    // The brackets never close, so an error here shows that the text was parsed.
    expect(faultOf(schema, '['.repeat(maxJsonLevels))).toBe('the data is not JSON');
    expect(faultOf(schema, '['.repeat(maxJsonLevels + 1))).toBeUndefined();
  },
);

test.each([
  { type: 'AVRO', definition: '{"type":"unknown"}' },
  { type: 'JSON_SCHEMA', definition: '{}' },
])('a definition that cannot be read gives no validator: %j', (schema) => {
  expect(() => validatorOf(schema)).toThrow();
});
