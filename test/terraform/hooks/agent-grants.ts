import { expect } from 'vitest';
import { grantsIn } from './accounts.ts';
import type { Stage } from './stage.ts';

/**
 * Copies the applied grants of Pub/Sub's service agent into the emulator's IAM policies, where
 * `doctor` reads them. The test setup otherwise stores grants only per account.
 */
export async function serveAgentGrants({ cloud, env }: Stage): Promise<void> {
  for (const { account, role, on } of grantsIn(cloud.all())) {
    if (!account.includes('@gcp-sa-pubsub.') || !role.startsWith('roles/pubsub.')) continue;
    const body = JSON.stringify({
      policy: { bindings: [{ role, members: [`serviceAccount:${account}`] }] },
    });
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    expect(
      (await fetch(`http://${env.PUBSUB_EMULATOR_HOST}/v1/${on}:setIamPolicy`, request)).status,
    ).toBe(200);
  }
}
