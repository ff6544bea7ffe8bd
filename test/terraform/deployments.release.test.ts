import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { searchSize } from '../support/runner/seed.ts';
import { sentence } from './deployment.ts';
import { faultsFoundBy } from './planted/all.ts';
import { missedFaults } from './planted/detect.ts';
import { deployments } from './planted/fault.ts';
import { openSimulated, type Simulated } from './simulated.ts';

const timeout = 600_000;
const appEngine = 'module.delay[0].google_app_engine_standard_app_version.release[0]';
let simulated: Simulated;

/** Applies a deployment once for the tests of the enclosing suite. */
function applyOnce(name: keyof typeof deployments): void {
  let findings: readonly string[];
  beforeAll(async () => {
    simulated = await openSimulated(deployments[name]);
    findings = await simulated.checks.apply();
  }, timeout);
  afterAll(() => simulated?.close());

  test('applies, follows every rule, and has an empty second plan', () => {
    expect(findings).toEqual([]);
  });
}

/**
 * Defines the tests that insert deliberate mistakes into the modules, and expect a check to find
 * them. Call this last in a suite, because the check `apply` changes the Terraform state.
 */
function testPlantedFaults(name: keyof typeof deployments): void {
  for (const check of ['plan', 'rules', 'apply'] as const) {
    const all = faultsFoundBy(check).filter(
      ({ deployment = 'everyFeature' }) => deployment === name,
    );
    if (all.length === 0) continue;
    // `test:search` inserts each mistake on its own, which shows that no other mistake caused its
    // finding.
    for (const faults of searchSize({ usual: [all], search: all.map((fault) => [fault]) })) {
      const subject = faults.length > 1 ? `${faults.length} planted faults` : faults[0]?.kind;
      test(`the check "${check}" finds ${subject}`, { timeout }, async () => {
        expect(await missedFaults(simulated.root, faults, simulated.checks[check])).toEqual([]);
      });
    }
  }
}

describe('a deployment with every feature', () => {
  applyOnce('everyFeature');

  test('keeps App Engine while its tasks drain after a switch to the release function', async () => {
    const delay = { release: 'function', draining_release: 'app_engine' };
    const changes = await simulated.withVariables({ delay }).changes();
    expect(changes).toContain(
      'module.release_function[0].google_cloudfunctions2_function.this: create',
    );
    expect(changes).toContain(`${appEngine}: update`);
    expect(
      changes.filter((change) => /google_(app_engine|cloud_tasks_queue\.).*delete/.test(change)),
    ).toEqual([]);
  });

  test('deletes App Engine only once delay.release is drained', async () => {
    const delay = { release: 'function' };
    expect(sentence(await simulated.withVariables({ delay }).plan())).toContain(
      'The release app_engine would be deleted',
    );
    const drained = simulated.withVariables({ delay, drained: ['delay.release'] });
    expect(await drained.changes()).toContain(`${appEngine}: delete`);
  });

  testPlantedFaults('everyFeature');
});

describe('a deployment with handler-less delays', () => {
  applyOnce('handlerLess');
  testPlantedFaults('handlerLess');
});

describe('a deployment in a project with existing resources', () => {
  applyOnce('usedProject');

  test("retains acked messages only in the functions' subscriptions", () => {
    const retaining = simulated.cloud
      .all('google_pubsub_subscription')
      .filter(({ values }) => values.retain_acked_messages)
      .map(({ values }) => `${values.name} ${values.message_retention_duration}`);
    expect(retaining.sort()).toEqual([
      'ptk-dedup 2678400s',
      'ptk-delay 2678400s',
      'ptk-fifo 2678400s',
    ]);
  });

  testPlantedFaults('usedProject');
});
