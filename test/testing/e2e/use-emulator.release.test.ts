import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const run = promisify(execFile);

/**
 * Runs a user's `node:test` file. The file is inside the checkout so that the package can import
 * itself by name, but outside `dist/`, which other processes rebuild.
 */
async function nodeTest(body: string): Promise<string> {
  const folder = mkdtempSync(join(root, '.dist-node-test-'));
  const file = join(folder, 'left.test.mjs');
  writeFileSync(file, body);
  try {
    const { NODE_TEST_CONTEXT: _, ...env } = process.env;
    const { stdout } = await run(
      process.execPath,
      ['--test', '--test-force-exit', '--test-reporter=tap', file],
      { cwd: root, env },
    ).catch((error) => error);
    return stdout;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

describe('useEmulator with node:test', () => {
  test('a test that leaves a subscriber behind fails, and the next one passes', async () => {
    const printed = await nodeTest(`
      import { after, afterEach, before, test } from 'node:test';
      import { PubSub } from '@google-cloud/pubsub';
      import { useEmulator } from 'pubsub-toolkit/testing';
      useEmulator({ beforeAll: before, afterEach, afterAll: after });
      test('forgets to close', async () => {
        const [topic] = await new PubSub({ projectId: 'p' }).createTopic('orders');
        const [subscription] = await topic.createSubscription('orders');
        const received = new Promise((resolve) => subscription.on('message', resolve));
        subscription.on('error', () => {});
        await topic.publishMessage({ data: Buffer.from('x') });
        await received;
      });
      test('closes', async () => {
        await new PubSub({ projectId: 'p' }).createTopic('orders');
      });
    `);
    expect(printed).toContain('not ok 1 - forgets to close');
    expect(printed).toContain(
      'the test left behind: a subscriber of projects/p/subscriptions/orders',
    );
    expect(printed).toContain('ok 2 - closes');
  });
});
