import { globSync } from 'node:fs';
import { expect, test } from 'vitest';
import { needTerraform } from './terraform-needed.ts';
import { moduleTests, treeOfRepository } from './tiers/tier-b.ts';

/** `modules.long.test.ts` runs the one that is left out. */
const files = globSync(['*.tftest.hcl', 'tests/*.tftest.hcl'], { cwd: treeOfRepository })
  .filter((file) => file !== 'tests/modules.tftest.hcl')
  .sort();

test.each(files)('terraform test passes for %s', { timeout: 600_000 }, async (file) => {
  expect((await moduleTests(needTerraform(), treeOfRepository, file)).findings).toEqual([]);
});
