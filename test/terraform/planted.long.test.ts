import { afterAll, describe, expect, test } from 'vitest';
import { plantedFaults } from './planted.ts';
import { failed } from './tiers/check.ts';
import { createPlanting } from './tiers/planting.ts';
import { tierA } from './tiers/tier-a.ts';
import { treeOfRepository } from './tiers/tier-b.ts';
import { copyOf, plant } from './workspace.ts';

const { missed, close } = createPlanting(undefined);
afterAll(close);

test('tier A has nothing to say about terraform/ and the shop', async () => {
  const { root, remove } = copyOf(treeOfRepository);
  expect(failed(await tierA(root).finally(remove))).toEqual([]);
});

describe('planted faults', () => {
  test('are of ten kinds and more, and each can be planted', () => {
    expect(new Set(plantedFaults.map(({ kind }) => kind)).size).toBeGreaterThanOrEqual(10);
    const { root, remove } = copyOf(treeOfRepository);
    for (const { edits } of plantedFaults) plant(root, edits)();
    remove();
  });

  test('must be planted where they are said to be', () => {
    expect(() =>
      copyOf(treeOfRepository, [{ file: 'main.tf', from: 'no such text', to: '' }]),
    ).toThrow('main.tf does not hold "no such text"');
  });

  test('that are not found are told of', async () => {
    const harmless = {
      kind: 'none',
      tree: 'terraform',
      tier: 'A',
      edits: [],
      says: /nothing/,
    } as const;
    expect(await missed(harmless)).toMatch(/^no finding says/);
  });
});
