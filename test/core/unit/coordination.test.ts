import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { coordinationIds } from '../../../src/shared/core/coordination.ts';
import { hash } from '../../../src/shared/core/message.ts';

/**
 * One example id for each kind of coordination record. The argument `key` works both as a name and
 * as the `kind` parameter of `removalMark`.
 */
const ids = Object.values(coordinationIds).map((id) =>
  typeof id === 'string' ? id : id('key', 'key'),
);
/**
 * The fixed prefix of each id. The id of a relay's lease is left out, because it is only a hash.
 */
const prefixes = ids.filter((id) => id !== hash('key')).map((id) => id.replace(/~.*/, '~'));

test('every kind of coordination record but the relay lease has its own prefix', () => {
  expect(prefixes).toHaveLength(ids.length - 1);
  expect(prefixes.filter((prefix) => !/^ptk-[a-z]+~?$/.test(prefix))).toEqual([]);
  expect([...new Set(prefixes)]).toEqual(prefixes);
});

test('the page of stored formats lists exactly the ids of the coordination records', () => {
  const page = readFileSync(new URL('../../../docs/internals/formats.md', import.meta.url), 'utf8');
  const listed = [...page.matchAll(/`ptk-relays\/(ptk-[^`]+)`/g)].map(([, prefix]) => prefix);
  expect(new Set(listed)).toEqual(new Set(prefixes));
});
