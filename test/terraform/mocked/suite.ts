import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type Terraform, terraformIn } from '../terraform.ts';
import { needTerraform } from '../terraform-needed.ts';
import { copyOf, treeOfRepository } from '../workspace.ts';
import { providerName, startValidatingProvider } from './google-provider.ts';

const extension = '.tftest.hcl';
const allNames = readdirSync(join(treeOfRepository, 'tests'))
  .filter((file) => file.endsWith(extension))
  .map((file) => file.slice(0, -extension.length));

const listed = {
  modules: ['modules'],
  changes: ['changes'],
  root: ['environment', 'features'],
  variables: ['variables'],
  rules: ['rules'],
};
/**
 * The files of `terraform/tests/`, grouped by the Vitest file that runs them. A file that is not
 * listed belongs to the group `integrations`.
 */
export const mockedFiles = {
  ...listed,
  integrations: allNames.filter((name) => !Object.values(listed).flat().includes(name)),
};

/**
 * Copies the modules for the calling test, with at most one test file: every command would load the
 * modules of all run blocks.
 */
export async function openWorkspace(testFile?: string) {
  const binary = needTerraform();
  const { root, remove } = copyOf(treeOfRepository);
  onTestFinished(remove);
  for (const name of allNames) if (name !== testFile) rmSync(join(root, 'tests', name + extension));
  const provider = await startValidatingProvider(root);
  onTestFinished(provider.close);
  return { root, terraform: terraformIn(binary, root, provider.env) };
}

/** Runs a command that must succeed, and returns its output. */
export async function outputOf(terraform: Terraform, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await terraform.run(...args, '-no-color');
  expect(code, stderr + stdout).toBe(0);
  return stdout;
}

/**
 * Defines a test for each named file of `terraform/tests/`.
 *
 * @param prepare edits the copy of the modules
 */
export function testMockedFiles(names: readonly string[], prepare?: (root: string) => void): void {
  test.each(names)(
    `%s${extension} passes with ${providerName}`,
    { timeout: 900_000 },
    async (name) => {
      const { root, terraform } = await openWorkspace(name);
      prepare?.(root);
      const runs = readFileSync(join(root, 'tests', name + extension), 'utf8').match(/^run "/gm);
      await outputOf(terraform, 'init');
      expect(await outputOf(terraform, 'test')).toContain(` ${runs?.length} passed, 0 failed`);
    },
  );
}
