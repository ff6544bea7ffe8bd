import { describe, expect, test } from 'vitest';
import { checkRules } from '../../../src/emulator/core/faults.ts';
import { checkIndexes } from '../../../src/emulator/firestore/index-definitions.ts';
import { savedJson } from '../../../src/emulator/saved-json.ts';

const rules = [{ kind: 'duplicate', resource: 'Bücher // alle', times: 2 }];
const text = JSON.stringify(rules, null, 2);
const utf16 = (content: string) => Buffer.from(content, 'utf16le');

describe('a file of JSON is read', () => {
  test.each([
    ['in UTF-8', Buffer.from(text)],
    ['in UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
    ['in UTF-16 as Windows writes it', utf16(`\ufeff${text}`)],
    ['in UTF-16 of the other byte order', utf16(`\ufeff${text}`).swap16()],
    ['in UTF-16 without a byte order mark', utf16(text)],
    ['in UTF-16 of the other byte order without a mark', utf16(text).swap16()],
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
  test.each([
    [
      'Latin-1 encoding',
      Buffer.from(text, 'latin1'),
      'it is neither UTF-8 nor UTF-16; save it as UTF-8',
    ],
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

  test('are accepted in the format that firebase init writes', () => {
    const written = `{
  // Example (Standard Edition):
  //
  "indexes": [
    {
      "collectionGroup": "widgets",
      "queryScope": "COLLECTION",
      "fields": [
        { "fieldPath": "foo", "arrayConfig": "CONTAINS" },
        { "fieldPath": "bar", "mode": "DESCENDING" }
      ]
    },
  ]
}`;
    expect(checkIndexes(savedJson(Buffer.from(written)))).toEqual(today);
  });

  test('are accepted in the legacy collectionId format', () => {
    const fields = [
      { fieldPath: 'foo', mode: 'ARRAY_CONTAINS' },
      { fieldPath: 'bar', mode: 'DESCENDING' },
    ];
    expect(checkIndexes({ indexes: [{ collectionId: 'widgets', fields }] })).toEqual(today);
  });

  test.each([
    [{ fields: [{ fieldPath: 'foo', order: 'ASCENDING' }] }],
    [{ collectionGroup: 'widgets', fields: [{ fieldPath: 'foo', mode: 'UPWARDS' }] }],
    [
      {
        collectionGroup: 'widgets',
        queryScope: 'ALL',
        fields: [{ fieldPath: 'foo', order: 'ASCENDING' }],
      },
    ],
    ['widgets'],
  ])('%j is rejected with its array position', (entry) => {
    expect(() => checkIndexes({ indexes: [entry] })).toThrow(
      /^indexes\[0\] needs collectionGroup, queryScope and fields/,
    );
  });
});
