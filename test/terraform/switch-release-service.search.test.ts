import { expect, onTestFinished, test } from 'vitest';
import { openToolkit } from '../../src/connect/open.ts';
import { applied } from './applied.ts';
import { projectId } from './cases.ts';
import { sentence } from './deployment.ts';
import { missingGrants } from './grants-used.ts';
import { skippedByDoctor } from './library/services.ts';
import { needTerraform } from './terraform-needed.ts';

const timeout = 900_000;
/**
 * An apply kills the service that publishes delayed messages. If that service was publishing a
 * scheduled message, its one-minute lease must expire first, and the task backs off meanwhile.
 */
const afterKillMs = 240_000;
const features = { dedup: false, delay: true, observability: false };
const names = { app_engine: 'default', function: 'ptk-release' };

async function deployedWith(release: string) {
  const variables = { project_id: projectId, features, delay: { release } };
  const deployed = await applied(needTerraform(), { name: release, folder: '.', variables });
  onTestFinished(deployed.close);
  return {
    ...deployed,
    env: await deployed.stage.environment(deployed.outputs.connect_environment),
  };
}

test.each([
  ['app_engine', 'function'],
  ['function', 'app_engine'],
] as const)(
  'the release on %s passes doctor --live, and a recurrence moves to %s while its task waits',
  { timeout },
  async (from, to) => {
    const { stage, env, with: changed } = await deployedWith(from);
    expect(await skippedByDoctor(env)).toEqual([]);
    const ptk = await openToolkit({ create: false, relay: false }, env);
    await ptk.delays.schedule(
      env.PROBE_TOPIC ?? '',
      { id: 'recurring', json: {} },
      { everyMs: 1_000 },
    );
    await ptk.close();
    const publishedBy = (release: keyof typeof names) =>
      stage.log.filter(
        ({ resource, message }) =>
          resource === names[release] && message === 'delayed message published',
      ).length;

    expect(sentence(await changed({ delay: { release: to } }).plan())).toContain(
      `The release ${from} would be deleted`,
    );
    expect(await changed({ delay: { release: to, draining_release: from } }).apply()).toEqual([]);
    await expect.poll(() => publishedBy(to), { timeout: afterKillMs }).toBeGreaterThan(1);

    expect(sentence(await changed({ delay: { release: to } }).plan())).toContain(
      `The release ${from} would be deleted`,
    );
    expect(await changed({ delay: { release: to }, drained: ['delay.release'] }).apply()).toEqual(
      [],
    );
    const before = publishedBy(to);
    await expect.poll(() => publishedBy(to), { timeout: afterKillMs }).toBeGreaterThan(before);
    expect(await changed({ delay: { release: to } }).changes()).toEqual([]);
    expect(missingGrants(stage)).toEqual([]);
  },
);
