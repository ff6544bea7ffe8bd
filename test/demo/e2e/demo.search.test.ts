import { expect, test } from 'vitest';
import { runDemo, webhooks } from '../support/run-demo.ts';

test('without faults nothing is injected', { timeout: 600_000 }, async () => {
  const { code, demo } = await runDemo('--chaos', '0');
  expect(demo).toMatchObject({
    published: webhooks,
    effects: webhooks,
    duplicatesInjected: 0,
    lost: 0,
    doubled: 0,
    outOfOrder: 0,
    early: 0,
  });
  expect(code).toBe(0);
});
