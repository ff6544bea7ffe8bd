import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Case, exampleCases, valkeyExampleCase } from '../cases.ts';
import { errorsOf } from '../deployment.ts';
import { guideCase, routesGuideCase, writeGuides } from '../guide.ts';
import { faultsFoundBy } from '../planted/all.ts';
import { missedFaults } from '../planted/detect.ts';
import { terraformIn } from '../terraform.ts';
import { needTerraform } from '../terraform-needed.ts';
import { needGoogleProvider, providerName } from './google-provider.ts';
import { openWorkspace, outputOf } from './suite.ts';

const timeout = 900_000;

const runBlockOf = ({ name, folder, variables }: Case) => `
run "${name.replace('examples/', '')}" {
  command = plan
  module { source = "./${folder}" }
  variables {
    ${Object.entries(variables)
      .map(([variable, value]) => `${variable} = ${JSON.stringify(value)}`)
      .join('\n')}
  }
}
`;

test(`every example is valid and can be planned with ${providerName}`, { timeout }, async () => {
  const cases = [...exampleCases, guideCase, routesGuideCase, valkeyExampleCase];
  expect(cases.map(({ name }) => name)).toContain('examples/complete');
  const { root, terraform } = await openWorkspace();
  writeGuides(root);
  writeFileSync(
    join(root, 'tests/examples.tftest.hcl'),
    `mock_provider "google" { source = "./tests/mocks" }\n${cases.map(runBlockOf).join('')}`,
  );
  await outputOf(terraform, 'init');
  expect(await outputOf(terraform, 'validate')).toContain('The configuration is valid.');
  expect(await outputOf(terraform, 'test')).toContain(` ${cases.length} passed, 0 failed`);
});

test("the version constraint accepts Google's provider from its filesystem mirror", async () => {
  const { mirror, version } = needGoogleProvider();
  const { root } = await openWorkspace();
  const terraform = terraformIn(needTerraform(), root, {});
  expect(await outputOf(terraform, 'init', `-plugin-dir=${mirror}`)).toContain(
    `Installed hashicorp/google v${version}`,
  );
});

const faults = faultsFoundBy('validate');

test(`terraform validate finds ${faults.length} planted faults`, { timeout }, async () => {
  needGoogleProvider();
  const { root, terraform } = await openWorkspace();
  await outputOf(terraform, 'init');
  const validate = async () => errorsOf(await terraform.run('validate', '-no-color'));
  expect(await missedFaults(root, faults, validate)).toEqual([]);
});
