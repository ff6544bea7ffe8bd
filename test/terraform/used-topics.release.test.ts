import { expect, test } from 'vitest';
import { projectId } from './cases.ts';
import { sentence } from './deployment.ts';
import { held, openProjectWith } from './existing-resources.ts';

const timeout = 600_000;
const fullName = (name: string) => `projects/${projectId}/topics/${name}`;
const features = { fifo: true, observability: false };

test('a plan fails if it would delete a topic that a function uses', { timeout }, async () => {
  const { withVariables } = await openProjectWith([]);
  const chain = { features, topics: { fifo: fullName('ptk-dedup-out') } };
  expect(await withVariables(chain).apply()).toEqual([]);
  const topics = { ...chain.topics, final: fullName('ptk-final') };
  const sinks = { dedup: 'https://orders.example.com', fifo: `topic:${fullName('ptk-fifo-out')}` };
  const refusal = sentence(await withVariables({ features, topics, sinks }).plan());
  for (const name of ['ptk-final', 'ptk-dedup-out', 'ptk-fifo-out'])
    expect(refusal).toContain(`${fullName(name)} was "created by this module"`);
});

test("a topic that is managed elsewhere may have one of the module's names", {
  timeout,
}, async () => {
  const { withVariables } = await openProjectWith([held.topic]);
  const deployment = withVariables({ features, topics: { final: fullName('ptk-final') } });
  expect(await deployment.apply()).toEqual([]);
  expect(await deployment.changes()).toEqual([]);
});
