import { expect, test } from 'vitest';
import { heldFor, withSightings } from '../../../src/shared/registry/decide-sharing.ts';

const topicIn = (project: string) => `projects/${project}/topics/orders`;
const shop = { id: 'shop', firstMs: 1, lastMs: 10 };
const staging = { id: 'staging', firstMs: 10, lastMs: 50 };

test.each([
  ['holds a topic of the original', 'shop', [shop, staging], 'shop'],
  ['holds a topic that the original may have named', 'events', [shop, staging], 'shop'],
  ['acts on its own topic', 'staging', [shop, staging], undefined],
  ['acts on any topic if it is alone', 'events', [staging], undefined],
  ['ignores a project without services', 'shop', [{ ...shop, lastMs: 0 }, staging], undefined],
  ['acts after a later write', 'shop', [{ ...shop, lastMs: 11 }, staging], undefined],
  [
    'acts if it was there before first uses were recorded',
    'shop',
    [shop, { ...staging, firstMs: 0 }],
    undefined,
  ],
  ['acts once allowed', 'shop', [shop, { ...staging, allowed: ['shop'] }], undefined],
])('a project %s', (_, target, sightings, expected) => {
  expect(heldFor(topicIn(target), 'staging', withSightings([], sightings))).toBe(expected);
});

test("a copy stays held after the original's registrations expire, and after a rollback", () => {
  const later = withSightings(withSightings([], [shop, staging]), [{ ...staging, firstMs: 0 }]);
  expect(heldFor(topicIn('shop'), 'staging', later)).toBe('shop');
});
