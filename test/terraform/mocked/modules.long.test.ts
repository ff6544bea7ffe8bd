import { expect, test } from 'vitest';
import { providerName } from './google-provider.ts';
import { mockedFiles, openWorkspace, outputOf, testMockedFiles } from './suite.ts';

test(`the root and library modules are valid for ${providerName}`, async () => {
  // Terraform also validates the modules that a test file runs.
  const { terraform } = await openWorkspace('library-alerts');
  await outputOf(terraform, 'init');
  expect(await outputOf(terraform, 'validate')).toContain('The configuration is valid.');
});

testMockedFiles(mockedFiles.modules);
