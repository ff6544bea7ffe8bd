import { expect, test } from 'vitest';
import { diagnose } from '../../../src/operator/diagnosis/decide.ts';
import type {
  DelayFacts,
  EntryFacts,
  MessageFacts,
} from '../../../src/operator/diagnosis/facts.ts';

const entry: EntryFacts = { state: 'published', attempts: 0, keepBody: false, writtenAtMs: 1_000 };
const released = (writtenAtMs: number): DelayFacts => ({
  id: 'd',
  generation: 1,
  state: 'fired',
  dueAtMs: writtenAtMs,
  queue: 'q',
  messageId: 'm',
  writtenAtMs,
});
const createdLater = { name: 'created', absentMs: 2_000, existedMs: 2_100 };
const usedLater = { name: 'terraformed', absentMs: 0, existedMs: 2_100 };
const of = (...topicSubscriptions: (typeof usedLater)[]) => ({ topicSubscriptions });

test.each<[string, Partial<MessageFacts>, string | undefined]>([
  ['a worker created the subscription later', of(createdLater), 'created-later'],
  ['one subscription was only first used later', of(createdLater, usedLater), 'used-later'],
  ['no subscription is registered', of(), 'none-known'],
  ['one subscription is older', of(createdLater, { ...usedLater, existedMs: 900 }), undefined],
  ['the age of a subscription is unknown', of({ ...usedLater, existedMs: 0 }), undefined],
  ['it came during the creation', of({ ...createdLater, absentMs: 900 }), undefined],
  ['the subscriptions were not read', {}, undefined],
  ['it was released before', { ...of(createdLater), delay: released(1_500) }, 'created-later'],
  ['it was released afterwards', { ...of(createdLater), delay: released(3_000) }, undefined],
  [
    'its release is not recorded',
    { ...of(createdLater), entry: { ...entry, dueAtMs: 3_000 } },
    undefined,
  ],
  [
    'it may be published again',
    { ...of(createdLater), entry: { ...entry, keepBody: true } },
    undefined,
  ],
])('a message stays undelivered, with the evidence that there is, if %s', (_, facts, evidence) => {
  const { cause, level, summary, predates } = diagnose({
    of: 'message',
    entry,
    nowMs: 9_000,
    ...facts,
  });
  expect([cause, level, predates?.evidence]).toEqual(['undelivered', 'waiting', evidence]);
  expect(summary.includes('never be delivered')).toBe(evidence === 'created-later');
});
