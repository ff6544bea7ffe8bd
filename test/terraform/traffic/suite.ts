import { expect, onTestFinished, test } from 'vitest';
import { searchSize, seed } from '../../support/runner/seed.ts';
import { type Applied, applied } from '../applied.ts';
import type { Case } from '../cases.ts';
import { missingGrants, unusedGrants } from '../grants-used.ts';
import { text } from '../provider/values.ts';
import { violationsIn } from '../rules/all.ts';
import { needTerraform } from '../terraform-needed.ts';
import { deadLetters, discardDeadLetters } from './dead-letters.ts';
import { delayEdgeCases } from './delay-edge-cases.ts';
import { traffic } from './messages.ts';
import { storedRetries } from './stored-retries.ts';

const messages = searchSize({ usual: 80, search: 329 });

/**
 * Defines a test that applies a Terraform configuration to the emulator, and sends messages through
 * the deployed functions.
 */
export function testTraffic(
  one: Case,
  { resourcesAbove }: { readonly resourcesAbove: number },
): void {
  test(`${one.name}: the deployables handle the demo’s messages with exactly their grants, and destroy leaves nothing`, {
    timeout: 900_000,
  }, async () => {
    const deployed = await applied(needTerraform(), one, { seed });
    onTestFinished(deployed.close);
    const { stage, deployment } = deployed;
    expect(stage.cloud.all().length).toBeGreaterThan(resourcesAbove);
    const state = await deployment.state();
    expect.soft(violationsIn(state, stage.cloud)).toEqual([]);
    expect.soft(await deployment.changes()).toEqual([]);

    expect(await traffic(deployed, messages)).toBe(messages);
    expect.soft(await deadLetters(deployed)).toEqual([]);
    await discardDeadLetters(deployed);
    await delayEdgeCases(deployed);
    await storedRetries(deployed);
    await expectJobsAnswered(deployed);

    expect(stage.fronts.size).toBeGreaterThan(0);
    for (const [name, { counts }] of stage.fronts)
      expect
        .soft(
          [...counts].filter(([outcome]) => outcome !== 'passed'),
          `requests that ${name} rejected`,
        )
        .toEqual([]);
    expect.soft(missingGrants(stage)).toEqual([]);
    expect.soft(unusedGrants(stage)).toEqual([]);
    if (stage.cloudSql)
      expect(JSON.stringify([state, stage.log])).not.toContain(stage.cloudSql.postgres.password);

    expect(await deployment.destroy()).toEqual([]);
    expect(await deployment.leftovers()).toEqual([]);
    const { pubsub } = stage.emulator;
    expect([...pubsub.topics(), ...pubsub.subscriptions()]).toEqual([]);
  });
}

async function expectJobsAnswered({ stage, outputs }: Applied): Promise<void> {
  const jobs = stage.cloud.all('google_cloud_scheduler_job').map(({ values }) => text(values.name));
  if (Object(outputs.topics).fifo_out) expect(jobs).not.toEqual([]);
  for (const job of jobs) {
    const answer = await stage.fire(job);
    expect.soft(answer.status, `${job}: ${answer.text}`).toBe(200);
  }
}
