import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { projectId } from '../terraform/cases.ts';
import { deploymentOf } from '../terraform/deployment.ts';
import { startProvider } from '../terraform/provider/server.ts';
import { needTerraform } from '../terraform/terraform-needed.ts';
import { installed } from './installed.ts';

test('terraform apply deploys the functions from the installed package', async () => {
  const terraform = needTerraform();
  const folder = installed('newest');
  writeFileSync(
    join(folder, 'main.tf'),
    `variable "project_id" {}
module "toolkit" {
  source     = "./node_modules/pubsub-toolkit/terraform"
  project_id = var.project_id
}`,
  );
  const provider = await startProvider();
  try {
    const deployment = deploymentOf(
      terraform,
      folder,
      { name: 'installed', folder: '.', variables: { project_id: projectId } },
      provider,
    );
    expect(await deployment.init()).toEqual([]);
    expect(await deployment.apply()).toEqual([]);
    expect(provider.cloud.all().map(({ type }) => type)).toContain(
      'google_cloudfunctions2_function',
    );
  } finally {
    await provider.close();
  }
});
