import { globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { searchSize } from '../../support/runner/seed.ts';
import { mockedFiles, testMockedFiles } from './suite.ts';

/** Validations read only variables, and planning the resources would take most of the time. */
function removeResources(root: string): void {
  for (const file of globSync('*.tf', { cwd: root, exclude: ['variables.tf', 'versions.tf'] }))
    rmSync(join(root, file));
}

testMockedFiles(mockedFiles.variables, searchSize({ usual: removeResources, search: undefined }));
