import { expect, test } from 'vitest';
import { projectId } from './cases.ts';
import { sentence, testRefusedChanges } from './changes.ts';

const { withChange, cloud } = testRefusedChanges();

test('what must stay for messages that wait can stay beside what is new', async () => {
  const queues = { count: 1, draining: 2 };
  expect(
    await withChange({ queues, delay: { target_topics: ['reminders', 'orders'] } }).plan(),
  ).toEqual([]);
});

test('once nothing waits it changes, and is kept from then on', { timeout: 600_000 }, async () => {
  const change = {
    topics: { final: 'orders' },
    delay: { target_topics: ['reminders', 'ptk-final'] },
  };
  expect(await withChange({ ...change, drained: ['topics.final'] }).apply()).toEqual([]);
  expect(
    cloud().find('google_pubsub_topic', `projects/${projectId}/topics/ptk-final`),
  ).toBeDefined();
  expect(await withChange(change).apply()).toEqual([]);
  expect(await withChange(change).changes()).toEqual([]);
  expect(sentence(await withChange({ ...change, topics: {} }).plan())).toContain(
    'topics.final was "projects/my-project-1/topics/orders"',
  );
});
