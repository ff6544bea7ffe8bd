import { expect, test } from 'vitest';
import { scopeOf } from '../../../src/cli/doctor/decide-scope.ts';

const dedup = {
  CONSUMER: 'ptk-dedup',
  SINK: 'topic:out',
  STORE: 'firestore',
  DEAD_LETTER_TOPIC: 'ptk-dedup-dead-letter',
};

test.each([
  [
    'a service with connect whose name ends in dedup',
    { DEAD_LETTER_TOPIC: 'shop-dedup-dead-letter' },
  ],
  [
    'a function that was deployed by hand',
    { CONSUMER: 'billing', SINK: 'topic:out', STORE: 'redis' },
  ],
  ['a function with settings of streams', { ...dedup, FIFO_EARLY: 'nack' }],
  ['dedup with an inbox', { ...dedup, DEDUP_MODE: 'inbox' }],
])('%s needs every index', (_, environment) =>
  expect(scopeOf(environment).collections).toBe('all'),
);

test('a dedup function with a queue needs the indexes of retries', () => {
  expect(scopeOf({ ...dedup, TASK_QUEUES: 'q' }).collections).toContain('ptk-retries');
});

test('the two-tier store needs the database', () => {
  const scope = scopeOf({ ...dedup, STORE: 'two-tier' }, ['dedup']);
  expect(scope).toMatchObject({
    collections: ['ptk-dedup', 'ptk-duplicates', 'ptk-services'],
    without: { database: false },
  });
});
