import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { enabledApis, projectId } from '../cases.ts';
import { type Deployment, deploymentOf } from '../deployment.ts';
import { needTerraform } from '../terraform-needed.ts';
import type { Hooks } from './hooks.ts';
import { type Provider, startProvider } from './server.ts';
import type { Values } from './values.ts';

const configuration = `provider "google" {
  project = "${projectId}"
}

resource "google_pubsub_topic" "main" {
  name   = "ptk-orders"
  labels = { owner = "ptk" }
}

resource "google_pubsub_topic" "sink" {
  name = "ptk-orders-out"
}

resource "google_pubsub_subscription" "main" {
  name                    = "ptk-orders"
  topic                   = google_pubsub_topic.main.id
  ack_deadline_seconds    = 60
  enable_message_ordering = false
}
`;
const deployed = { name: 'provider', folder: '.', variables: {} };

let folder: string;
let provider: Provider;
let deployment: Deployment;
const calls: (readonly [string, string])[] = [];
let isThere = true;
const noted = (call: string) => async (values: Values) => {
  calls.push([call, String(values.name)]);
  return undefined;
};
const hooks: Hooks = {
  google_pubsub_topic: {
    create: noted('create'),
    update: noted('update'),
    delete: async (values) => void (await noted('delete')(values)),
    isThere: async ({ name }) => name !== 'ptk-orders' || isThere,
  },
};

beforeEach(async () => {
  const terraform = needTerraform();
  folder = mkdtempSync(join(tmpdir(), 'ptk-provider-'));
  writeFileSync(join(folder, 'main.tf'), configuration);
  calls.length = 0;
  isThere = true;
  provider = await startProvider({
    hooks,
    existing: [
      ...enabledApis,
      { type: 'google_pubsub_topic', values: { name: 'old', project: projectId } },
    ],
  });
  deployment = deploymentOf(terraform, folder, deployed, provider);
  expect(await deployment.init()).toEqual([]);
});
afterEach(async () => {
  await provider?.close();
  rmSync(folder, { recursive: true, force: true });
});

/** Replaces a text in the Terraform configuration. */
const edit = (from: string, to: string) => {
  const text = readFileSync(join(folder, 'main.tf'), 'utf8');
  expect(text).toContain(from);
  writeFileSync(
    join(folder, 'main.tf'),
    text.replace(from, () => to),
  );
};

describe('Terraform with the simulated provider', () => {
  test('creates, updates, replaces and destroys resources', async () => {
    expect(await deployment.apply()).toEqual([]);
    expect(provider.cloud.all()).toHaveLength(3);
    expect(await deployment.changes()).toEqual([]);

    edit('owner = "ptk"', 'owner = "other"');
    expect(await deployment.changes()).toEqual(['google_pubsub_topic.main: update']);
    edit('enable_message_ordering = false', 'enable_message_ordering = true');
    expect(await deployment.changes()).toContain(
      'google_pubsub_subscription.main: delete and create',
    );
    expect(await deployment.apply()).toEqual([]);
    expect(await deployment.changes()).toEqual([]);

    expect(await deployment.destroy()).toEqual([]);
    expect(await deployment.leftovers()).toEqual([]);
    expect(calls.filter(([, name]) => name === 'ptk-orders').map(([call]) => call)).toEqual([
      'create',
      'update',
      'delete',
    ]);
  });

  test('recreates a resource that was deleted outside Terraform', async () => {
    await deployment.apply();
    isThere = false;
    expect(await deployment.changes()).toContain('google_pubsub_topic.main: create');
  });

  test('rejects a value outside the limits of an API before it creates anything', async () => {
    edit('ack_deadline_seconds    = 60', 'ack_deadline_seconds    = 601');
    expect(await deployment.apply()).toEqual([
      expect.stringContaining('ack_deadline_seconds is 601; it must lie between 10 and 600'),
    ]);
    expect(provider.cloud.all()).toEqual([]);
  });

  test('imports an existing resource', async () => {
    writeFileSync(
      join(folder, 'import.tf'),
      `import {\n  to = google_pubsub_topic.old\n  id = "projects/${projectId}/topics/old"\n}\nresource "google_pubsub_topic" "old" {\n  name = "old"\n}\n`,
    );
    expect(await deployment.apply()).toEqual([]);
    expect(await deployment.changes()).toEqual([]);
    expect(calls).not.toContainEqual(['create', 'old']);
  });

  test('creates no resource whose API is disabled', async () => {
    await provider.close();
    provider = await startProvider();
    deployment = deploymentOf(needTerraform(), folder, deployed, provider);
    expect(await deployment.apply()).toContainEqual(
      expect.stringContaining('403: pubsub.googleapis.com has not been used in project'),
    );
    expect(provider.cloud.all()).toEqual([]);
  });

  test('reports the error of a hook, and does not create the resource', async () => {
    await provider.close();
    const refusing: Hooks = {
      google_pubsub_topic: { create: () => Promise.reject(new Error('the emulator is full')) },
    };
    provider = await startProvider({ hooks: refusing, existing: enabledApis });
    deployment = deploymentOf(needTerraform(), folder, deployed, provider);
    expect(await deployment.apply()).toContainEqual(
      expect.stringContaining('the emulator is full'),
    );
    expect(provider.cloud.all('google_pubsub_topic')).toEqual([]);
  });
});
