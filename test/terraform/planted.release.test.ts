import { afterAll, expect, test } from 'vitest';
import { plantedFaults } from './planted.ts';
import { needTerraform, terraform } from './terraform-needed.ts';
import { createPlanting } from './tiers/planting.ts';

const { missed, close } = createPlanting(terraform);
afterAll(close);

test.each(plantedFaults)('$kind is found by tier $tier', { timeout: 600_000 }, async (fault) => {
  if (fault.tier !== 'A') needTerraform();
  expect(await missed(fault)).toBeUndefined();
});
