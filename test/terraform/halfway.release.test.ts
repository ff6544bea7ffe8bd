// Terraform updates a function before its subscription, and an old revision may start an instance
// after the subscription has changed. So a function must start beside any subscription that other
// inputs would give it.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startFunction } from '../support/processes/deployables.ts';
import { billingRoute, projectId } from './cases.ts';
import { errorsOf } from './deployment.ts';
import { emulatorWith } from './emulator-with.ts';
import { deployedIn } from './rules/deployables.ts';
import { createWorld, type World, worldOf } from './rules/world.ts';
import { openSimulated, type Simulated } from './simulated.ts';
import { treeOfRepository } from './workspace.ts';

const features = { keep_dedup: true, fifo: true, delay: true };
const delay = { release: 'function' };
const lowest = {
  features,
  delay,
  routes: { billing: { ...billingRoute, timeout_seconds: 1 } },
  functions: { timeout_seconds: 10 },
  subscription: {
    ack_deadline_seconds: 10,
    retention_seconds: 600,
    retain_acked_messages: false,
    minimum_backoff_seconds: 1,
    maximum_backoff_seconds: 1,
    max_delivery_attempts: 5,
    dead_letter_retention_seconds: 600,
  },
  fifo: { max_delivery_attempts: 5 },
  settings: { dedup: { DEDUP_LEASE_MS: '10000' }, fifo: { FIFO_LEASE_MS: '1000' } },
};
const highest = {
  features,
  delay,
  routes: {
    billing: { ...billingRoute, timeout_seconds: 300, topic: 'other', filter: 'attributes:paid' },
  },
  functions: { timeout_seconds: 600 },
  subscription: {
    ack_deadline_seconds: 600,
    retention_seconds: 2_678_400,
    retain_acked_messages: true,
    minimum_backoff_seconds: 600,
    maximum_backoff_seconds: 600,
    max_delivery_attempts: 100,
    dead_letter_retention_seconds: 2_678_400,
  },
  fifo: { max_delivery_attempts: 100 },
  settings: { fifo: { FIFO_EARLY: 'nack', FIFO_LEASE_MS: '3600000' } },
  drained: ['routes.billing.topic', 'routes.billing.filter', 'delay.target_topics'],
};
const inputs = {
  // Delays are turned off here, because with them handled keys are kept for longer than any
  // subscription retains messages.
  'lowest, without delay': { ...lowest, features: { ...features, delay: false }, delay: {} },
  lowest,
  highest,
};
type Inputs = keyof typeof inputs;

let simulated: Simulated;
const applied = new Map<string, World>();

beforeAll(async () => {
  const variables = { project_id: projectId };
  simulated = await openSimulated({ name: 'halfway', folder: '.', variables });
  for (const [name, given] of Object.entries(inputs)) {
    const deployment = simulated.withVariables(given);
    // The highest inputs nack early messages, which needs a new subscription without ordering.
    const replace = '-replace=module.subscription["fifo"].google_pubsub_subscription.this';
    const outcome = await deployment.terraform.run('apply', '-auto-approve', '-no-color', replace);
    expect(errorsOf(outcome)).toEqual([]);
    applied.set(name, worldOf(await deployment.state()));
  }
}, 600_000);
afterAll(() => simulated?.close());

test('the lowest and the highest inputs differ in every attribute of subscription', () => {
  const variables = readFileSync(join(treeOfRepository, 'variables.tf'), 'utf8');
  const [block = ''] = /^variable "subscription" \{.*?^\}/ms.exec(variables) ?? [];
  const differing = Object.entries(lowest.subscription).flatMap(([name, value]) =>
    Object(highest.subscription)[name] === value ? [] : [name],
  );
  expect(differing).toEqual(block.match(/\w+(?= += optional)/g));
});

describe('halfway through an apply', () => {
  const lease = (ms: number) => `DEDUP_LEASE_MS=${ms}`;
  const ttl = 'DEDUP_TTL_SECONDS=2678400';

  test.each<[Inputs, Inputs, Record<string, readonly string[]>]>([
    ['highest', 'lowest', { dedup: [], fifo: ['FIFO_EARLY=park'], route: [], delay: [] }],
    [
      'lowest',
      'highest',
      { dedup: [lease(600_000)], fifo: [lease(600_000)], route: [lease(340_000)], delay: [] },
    ],
    [
      'lowest, without delay',
      'highest',
      { dedup: [lease(600_000), ttl], fifo: [lease(600_000), ttl], route: [lease(340_000), ttl] },
    ],
  ])(
    'functions with the inputs "%s" start beside the subscriptions of "%s"',
    async (own, other, expected) => {
      // The plan never puts a function that nacks beside an ordered subscription.
      const resources = (applied.get(other) as World)
        .all()
        .map((one) =>
          own === 'highest' && one.values.name === 'ptk-fifo'
            ? { ...one, values: { ...one.values, enable_message_ordering: false } }
            : one,
        );
      const emulator = await emulatorWith(createWorld(resources), simulated.cloud);
      const changes: Record<string, unknown> = {};
      for (const { kind, environment } of deployedIn(applied.get(own) as World)) {
        if (kind === 'release' || kind === 'appengine') continue;
        const sink = kind === 'route' && { SINK: 'http://127.0.0.1:1/' };
        changes[kind] = await startFunction(kind, {
          ...environment,
          ...emulator.env,
          ...sink,
        }).then(
          async ({ kill, log }) => {
            await kill();
            return log.flatMap(({ severity, variable, value }) =>
              severity === 'WARNING' && variable ? [`${variable}=${value}`] : [],
            );
          },
          (refusal: unknown) => String(refusal),
        );
      }
      expect(changes).toEqual(expected);
    },
  );
});
