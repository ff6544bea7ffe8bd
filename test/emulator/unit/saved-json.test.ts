import { describe, expect, test } from 'vitest';
import { checkRules } from '../../../src/emulator/core/faults.ts';
import { checkIndexes } from '../../../src/emulator/firestore/index-definitions.ts';
import { savedJson } from '../../../src/emulator/saved-json.ts';

const rules = [{ kind: 'duplicate', resource: 'Bücher//alle', times: 2 }];
const text = JSON.stringify(rules, null, 2);
const utf16 = (content: string) => Buffer.from(content, 'utf16le');

describe('a file of JSON is read', () => {
  test.each([
    ['in UTF-8', Buffer.from(text)],
    ['in UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
    ['in UTF-16 as Windows writes it', utf16(`\ufeff${text}`)],
    ['in UTF-16 of the other byte order', utf16(`\ufeff${text}`).swap16()],
    [
      'in Latin-1, if only a comment needs it',
      Buffer.concat([Buffer.from('// für\n', 'latin1'), Buffer.from(text)]),
    ],
    [
      'with the line ends of Windows and an empty line at its end',
      Buffer.from(`${text.replaceAll('\n', '\r\n')}\r\n\r\n`),
    ],
    [
      'with comments',
      Buffer.from(`// for staging\n${text.replace('"kind"', '/* which */ "kind"')} // the end`),
    ],
    ['with trailing commas', Buffer.from(text.replace('2\n', '2,\n').replace(/\]$/, ',\n]'))],
  ])('%s', (_, bytes) => {
    expect(checkRules(savedJson(bytes))).toEqual(rules);
  });
});

describe('invalid JSON is rejected with a reason', () => {
  const otherEncoding = 'it is neither UTF-8 nor UTF-16 with a byte order mark; save it as UTF-8';

  test.each([
    ['Latin-1 encoding', Buffer.from(text, 'latin1'), otherEncoding],
    ['UTF-16 without a byte order mark', utf16('[]'), otherEncoding],
    ['UTF-16 of the other byte order without a mark', utf16('[]').swap16(), otherEncoding],
    ['UTF-16 that is cut off', utf16('\ufeff[] ').subarray(0, -1), otherEncoding],
    [
      'NaN, reported on one line',
      Buffer.from('{\n  "times": NaN,\n  "kind": "delay"\n}'),
      /^Unexpected token 'N'.*NaN, "ki/,
    ],
    ['two commas', Buffer.from('[1,,]'), "Unexpected token ','"],
    ['a missing comma', Buffer.from('[1 /* one */\n 2]'), 'line 2 column 2'],
    ['a comment without an end', Buffer.from('[1] /* and'), 'Unexpected'],
    ['nothing', Buffer.of(), 'Unexpected end of JSON input'],
  ])('%s', (_, bytes, reason) => {
    expect(() => savedJson(bytes)).toThrow(reason);
  });
});

describe('index definitions', () => {
  const today = {
    indexes: [
      {
        collectionGroup: 'widgets',
        queryScope: 'COLLECTION',
        fields: [
          { fieldPath: 'foo', arrayConfig: 'CONTAINS' },
          { fieldPath: 'bar', order: 'DESCENDING' },
        ],
      },
    ],
  };

  test('are accepted with comments and trailing commas', () => {
    const written = `{
  // Example (Standard Edition):
  //
  "indexes": [
    {
      "collectionGroup": "widgets",
      "queryScope": "COLLECTION",
      "fields": [
        { "fieldPath": "foo", "arrayConfig": "CONTAINS" },
        { "fieldPath": "bar", "order": "DESCENDING" }
      ]
    },
  ]
}`;
    expect(checkIndexes(savedJson(Buffer.from(written)))).toEqual(today);
  });

  const [index] = today.indexes;
  const withIndex = (fields: object) => ({ indexes: [index, { ...index, ...fields }] });
  const withField = (field: object) => withIndex({ fields: [{ fieldPath: 'foo', ...field }] });
  const withOverride = (fields: object) => ({
    fieldOverrides: [{ collectionGroup: 'widgets', fieldPath: 'foo', ...fields }],
  });

  test('keep the fields that an export adds to an index', () => {
    const exported = {
      ...withIndex({ density: 'SPARSE_ALL' }),
      ...withOverride({ ttl: false, indexes: [{ order: 'ASCENDING', density: 'SPARSE_ALL' }] }),
    };
    expect(checkIndexes(structuredClone(exported))).toEqual(exported);
  });

  test.each([
    [
      { firestore: { indexes: 'firestore.indexes.json' } },
      'indexFile has the unknown field "firestore"; expected one of indexes, fieldOverrides',
    ],
    [{ index: [] }, 'has the unknown field "index"'],
    [{ indexes: ['widgets'] }, 'indexes[0] is the string "widgets"; it must be an object'],
    [withIndex({ collectionGroup: undefined }), 'indexes[1].collectionGroup is missing'],
    [withIndex({ collectionGroup: 'widgets ' }), 'without white space around it'],
    [
      withIndex({ queryScope: 'ALL' }),
      'indexes[1].queryScope is the string "ALL"; it must be one of COLLECTION, COLLECTION_GROUP',
    ],
    [
      withIndex({ queryScope: undefined, queryscope: 'COLLECTION_GROUP' }),
      'indexes[1].queryScope is missing',
    ],
    [withIndex({ fields: [] }), 'indexes[1]: fields is empty'],
    [
      withField({ order: 'ASC' }),
      'indexes[1].fields[0].order is the string "ASC"; it must be one of ASCENDING, DESCENDING',
    ],
    [withField({}), 'indexes[1].fields[0]: it needs exactly one of order, arrayConfig'],
    [withField({ order: 'ASCENDING', arrayConfig: 'CONTAINS' }), 'it needs exactly one of'],
    [
      withField({ mode: 'DESCENDING' }),
      `indexes[1].fields[0].mode is the string "DESCENDING"; it must be replaced by order or arrayConfig: it is the format of Firestore's first API`,
    ],
    [
      { indexes: [{ collectionId: 'widgets', fields: [] }] },
      "replaced by collectionGroup and queryScope: it is the format of Firestore's first API",
    ],
    [
      withOverride({ ttl: 'false' }),
      'fieldOverrides[0].ttl is the string "false"; it must be true or false',
    ],
    [withOverride({ TTL: true }), 'fieldOverrides[0] has the unknown field "TTL"'],
    [
      withOverride({ indexes: [{ order: 'ASCENDING', queryScope: 'GROUP' }] }),
      'fieldOverrides[0].indexes[0].queryScope is the string "GROUP"',
    ],
  ])('%j is rejected: %s', (given, reason) => {
    expect(() => checkIndexes(given)).toThrow(reason);
  });
});
