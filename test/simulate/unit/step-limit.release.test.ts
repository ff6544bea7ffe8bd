import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { endsRow, mostSteps } from '../../../tools/simulate/engine/step-limit.ts';
import { run } from '../../../tools/simulate/runner/thread.ts';

/**
 * A simulator job for one run of the `teams` scenario, whose `simulate` function is replaced by
 * this source text.
 */
function jobWith(body: string) {
  const path = fileURLToPath(
    new URL('../../../tools/simulate/scenarios/teams/run.ts', import.meta.url),
  );
  const source = `import { createStage } from '../../engine/environment.ts';
    export async function simulate(plan, isTold) {
      const { time, tell } = createStage(plan, isTold);
      ${body}
    }`;
  return {
    seeds: [2],
    tells: true,
    without: { name: 'an end', sources: new Map([[path, source]]) },
  };
}

test.each([
  [
    'events that never let time pass',
    `const again = () => { tell(() => 'again'); time.at(0, again); };
    again();
    await time.runUntil(time.nowMs() + 1);`,
  ],
  [
    'time that passes without events',
    `for (;;) { tell(() => 'again'); await time.runUntil(time.nowMs() + 1); }`,
  ],
])('a run with %s is reported at the step limit, with the end of its timeline', async (_, body) => {
  const { broken, story } = await run(jobWith(body));
  expect(broken).toEqual([
    { seed: 2, row: endsRow, what: expect.stringContaining(`after ${mostSteps} steps`) },
  ]);
  expect(story.at(-1)).toContain('again');
});

test('a run that never waits for virtual time is stopped and reported', async () => {
  const { broken } = await run(jobWith('for (;;) await undefined;'), 100);
  expect(broken).toEqual([{ seed: 2, row: endsRow, what: expect.stringContaining('real time') }]);
});
