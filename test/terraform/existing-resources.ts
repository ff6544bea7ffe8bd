import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { projectId } from './cases.ts';
import type { Resource } from './provider/cloud.ts';
import { openSimulated, type Simulated } from './simulated.ts';

/** Resources that may exist before the first apply, with the names that the module would use. */
export const held = {
  database: {
    type: 'google_firestore_database',
    values: {
      project: projectId,
      name: 'pubsub-toolkit',
      location_id: 'europe-west1',
      type: 'FIRESTORE_NATIVE',
    },
  },
  application: {
    type: 'google_app_engine_application',
    values: { project: projectId, location_id: 'europe-west' },
  },
  topic: { type: 'google_pubsub_topic', values: { project: projectId, name: 'ptk-final' } },
  subscription: {
    type: 'google_pubsub_subscription',
    values: {
      project: projectId,
      name: 'ptk-dedup',
      topic: `projects/${projectId}/topics/ptk-final`,
      ack_deadline_seconds: 10,
      enable_message_ordering: false,
    },
  },
} as const satisfies Readonly<Record<string, Resource>>;

/** Opens the root module in a project that has these resources, until the test ends. */
export async function openProjectWith(existing: readonly Resource[]): Promise<Simulated> {
  const variables = { project_id: projectId };
  const simulated = await openSimulated({ name: 'existing', folder: '.', variables, existing });
  onTestFinished(simulated.close);
  return simulated;
}

/** Writes the import blocks of `terraform/README.md` into a copy of the root module. */
export function writeImports(root: string): void {
  const blocks =
    readFileSync(join(root, 'README.md'), 'utf8').match(/^import \{\n[^}]*\n\}$/gm) ?? [];
  expect(blocks).toHaveLength(3);
  writeFileSync(join(root, 'imports.tf'), blocks.join('\n\n'));
}
