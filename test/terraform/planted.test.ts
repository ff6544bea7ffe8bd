import { afterAll, describe, expect, test } from 'vitest';
import { inForm } from '../support/long-form.ts';
import { plantedFaults } from './planted.ts';
import { needTerraform, terraform } from './terraform-needed.ts';
import { failed } from './tiers/check.ts';
import { createPlanting } from './tiers/planting.ts';
import { tierA } from './tiers/tier-a.ts';
import { treeOfRepository } from './tiers/tier-b.ts';
import { trees } from './trees.ts';
import { copyOf, plant } from './workspace.ts';

/** Each takes a plan of the whole deployment. `npm test` plants those that are found without Terraform. */
const tried = inForm({ short: [], long: plantedFaults.filter(({ tier }) => tier === 'B') });
const deployed = inForm({ short: [], long: Object.keys(trees) as (keyof typeof trees)[] });

const { missed, unplanted, close } = createPlanting(terraform);
afterAll(close);

test('tier A has nothing to say about terraform/', async () => {
  expect(failed(await tierA(treeOfRepository))).toEqual([]);
});

test.each(deployed)('tier B has nothing to say about the deployment %s', async (tree) => {
  needTerraform();
  expect(await unplanted(tree)).toEqual([]);
});

describe('planted faults', () => {
  test('are of ten kinds and more, and each can be planted', () => {
    expect(new Set(plantedFaults.map(({ kind }) => kind)).size).toBeGreaterThanOrEqual(10);
    const { root, remove } = copyOf(treeOfRepository);
    for (const { edits } of plantedFaults) plant(root, edits)();
    remove();
  });

  test('must be planted where they are said to be', () => {
    expect(() => copyOf(treeOfRepository, [{ file: 'main.tf', from: 'no such text', to: '' }])).toThrow(
      'main.tf does not hold "no such text"',
    );
  });

  test.each(plantedFaults.filter(({ tier }) => tier === 'A'))('$kind is found without Terraform', async (fault) => {
    expect(await missed(fault)).toBeUndefined();
  });

  test.each(tried)('$kind is found with Terraform', async (fault) => {
    needTerraform();
    expect(await missed(fault)).toBeUndefined();
  });

  test('that are not found are told of', async () => {
    const harmless = { kind: 'none', tree: 'terraform', tier: 'A', edits: [], says: /nothing/ } as const;
    expect(await missed(harmless)).toMatch(/^no finding says/);
  });
});
