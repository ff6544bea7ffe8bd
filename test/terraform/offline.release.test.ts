import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { errorsOf, sentence } from './deployment.ts';
import { terraformIn } from './terraform.ts';
import { needTerraform } from './terraform-needed.ts';

test('terraform init does not ask a registry for a missing provider', async () => {
  let connections = 0;
  const registry = createServer((socket) => {
    connections++;
    socket.destroy();
  });
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void registry.close());
  const folder = mkdtempSync(join(tmpdir(), 'ptk-terraform-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const source = `127.0.0.1:${(registry.address() as AddressInfo).port}/example/missing`;
  writeFileSync(
    join(folder, 'main.tf.json'),
    JSON.stringify({ terraform: { required_providers: { missing: { source } } } }),
  );
  const init = (env = {}) => terraformIn(needTerraform(), folder, env).run('init', '-no-color');

  expect(sentence(errorsOf(await init()))).toContain(source);
  expect(connections).toBe(0);

  // Shows that the test can fail: with its default configuration, Terraform does contact the
  // registry.
  await init({ TF_CLI_CONFIG_FILE: '/dev/null' });
  expect(connections).toBeGreaterThan(0);
});
