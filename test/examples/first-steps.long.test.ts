import { expect } from 'vitest';
import { textOf } from '../rules/source.ts';
import { eventually, example } from './example.ts';
import {
  evaluating,
  expectInterleaved,
  startProgram,
  suffixes,
  withBurst,
  withCreate,
} from './program.ts';
import { quickstart } from './quickstart.ts';

example(
  'quickstart.mjs',
  'with create: true, the text of the README prints what the README shows, and logs nothing',
  async (deployment) => {
    const lines = await startProgram(
      deployment,
      evaluating(withCreate(quickstart.code, deployment)),
    ).finish();
    expectInterleaved(lines, quickstart.output);
    expect(deployment.logged).toEqual([]);
  },
);

example('once.mjs', 'a burst for one document adds each order once', async (deployment) => {
  const text = withBurst(
    withCreate(textOf('examples/once.mjs'), deployment),
    /const order =.*a duplicate/s,
  );
  const program = startProgram(deployment, evaluating(text));
  const revenue = (await deployment.observer()).firestore.doc('totals/revenue');
  const total = 20 * suffixes.length;
  await eventually(async () => (await revenue.get()).get('total') ?? 0).toBeGreaterThanOrEqual(
    total,
  );
  expect(await program.finish()).toEqual([String(total)]);
  expect((await revenue.get()).get('total')).toBe(total);
});
