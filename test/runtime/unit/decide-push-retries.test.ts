import { expect, test } from 'vitest';
import { missingForStoredRetries } from '../../../src/runtime/transports/decide-push-retries.ts';
import { likelyRetentionOfFunction } from '../../../src/shared/failures/dead-letters/decide.ts';

const complete = {
  isFunction: false,
  hasDatabase: true,
  hasTimers: false,
  hasQueue: true,
  hasEndpoint: true,
  isRead: true,
};

test.each([{}, { hasTimers: true, hasQueue: false, hasEndpoint: false }])(
  'retries are stored with %j',
  (facts) => expect(missingForStoredRetries({ ...complete, ...facts })).toBeUndefined(),
);

test.each([
  [{ hasDatabase: false }, "store: 'two-tier'", 'set STORE'],
  [{ hasQueue: false }, 'pass queues', 'TASK_QUEUES and SUBSCRIPTION'],
  [{ hasEndpoint: false, isRead: false }, 'the endpoint option', 'pubsub.viewer on SUBSCRIPTION'],
  [{ hasEndpoint: false }, 'the endpoint option', 'a push subscription'],
])('%j has a fix for receive, and one for a function', (facts, ofReceive, ofFunction) => {
  expect(missingForStoredRetries({ ...complete, ...facts })).toContain(ofReceive);
  expect(missingForStoredRetries({ ...complete, ...facts, isFunction: true })).toContain(
    ofFunction,
  );
});

const dayMs = 86_400_000;
test.each([
  [0.5, true, 1],
  [0.5, false, 7],
  [2, true, 7],
  [8, false, 31],
  [32, false, undefined],
])(
  'for a message aged %d days (trigger: %s), a function assumes %s days of retention',
  (age, is, days) => {
    expect(likelyRetentionOfFunction(age * dayMs, is)?.retentionMs).toBe(days && days * dayMs);
  },
);
