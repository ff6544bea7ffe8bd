import { expect } from 'vitest';
import { example } from './example.ts';
import { evaluating, expectInterleaved, startProgram, withCreate } from './program.ts';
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
