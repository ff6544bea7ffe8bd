import { expect, onTestFinished, test } from 'vitest';
import { checkSubscription } from '../../src/shared/backends/transports/subscription.ts';
import { startFunction } from '../support/processes/deployables.ts';
import { billingRoute, projectId } from './cases.ts';
import { emulatorWith } from './emulator-with.ts';
import { deployedIn, pushedTo } from './rules/deployables.ts';
import { factsOf } from './rules/subscriptions.ts';
import { worldOf } from './rules/world.ts';
import { openSimulated } from './simulated.ts';

// Nothing is published, so no sink is called.
const url = 'https://127.0.0.1:1';
const features = { keep_dedup: true, fifo: true, delay: true };

async function apply(inputs: Readonly<Record<string, unknown>>) {
  const variables = { project_id: projectId, features, ...inputs };
  const { deployment, cloud, close } = await openSimulated({ name: 'own', folder: '.', variables });
  onTestFinished(close);
  expect(await deployment.apply()).toEqual([]);
  return { state: await deployment.state(), cloud };
}

test.each([
  { sink: 'a topic', inputs: {}, kinds: ['dedup', 'delay', 'fifo'] },
  {
    sink: 'HTTPS',
    inputs: {
      sinks: { dedup: `${url}/dedup`, fifo: `${url}/fifo` },
      routes: { billing: { ...billingRoute, url } },
    },
    kinds: ['dedup', 'delay', 'fifo', 'route'],
  },
])(
  'with the defaults and $sink as the sink, no function logs a warning',
  { timeout: 600_000 },
  async ({ inputs, kinds }) => {
    const { state, cloud } = await apply(inputs);
    const world = worldOf(state);
    const emulator = await emulatorWith(world, cloud);
    const warnings: Record<string, unknown> = {};
    for (const deployed of deployedIn(world)) {
      const { kind, environment } = deployed;
      if (kind === 'release' || kind === 'appengine') continue;
      const { kill, log } = await startFunction(kind, { ...environment, ...emulator.env });
      await kill();
      // On an emulator, a function does not log these findings.
      const findings = pushedTo(world, deployed).flatMap((subscription) =>
        kind === 'delay'
          ? []
          : checkSubscription(factsOf(subscription, world), {
              leaseMs: Number(environment.DEDUP_LEASE_MS),
              ttlSeconds: Number(environment.DEDUP_TTL_SECONDS),
            }),
      );
      warnings[kind] = [...log.filter(({ severity }) => severity !== 'INFO'), ...findings];
    }
    expect(warnings).toEqual(Object.fromEntries(kinds.map((kind) => [kind, []])));
  },
);

test("only a function's own variables hold the credentials in its sink's URL", {
  timeout: 600_000,
}, async () => {
  const { state } = await apply({
    sinks: { dedup: `${url}/hooks/s3cret`, fifo: `${url}?token=s3cret` },
    routes: { billing: { ...billingRoute, url: `${url}/s3cret?token=s3cret` } },
  });
  expect(JSON.stringify(state.outputs)).not.toContain('s3cret');
  expect(state.outputs.environment).toMatchObject({ fifo: { SINK: url } });
  const holders = worldOf(state)
    .all()
    .filter(({ values }) => JSON.stringify(values).includes('s3cret'));
  expect(holders.map(({ type }) => type)).toEqual(Array(3).fill('google_cloudfunctions2_function'));
});
