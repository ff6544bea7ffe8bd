import { expect, test } from 'vitest';
import { freshCursor } from '../../../../src/shared/fifo/cursor.ts';
import {
  backlogStateOf,
  decideSearch,
  type SearchFacts,
} from '../../../../src/shared/fifo/parking/decide-search.ts';

const never = Number.POSITIVE_INFINITY;
const idle: SearchFacts = {
  sinceStartMs: 3_600_000,
  sinceSharedMs: never,
  sinceSearchMs: 3_000,
  found: 'stopped',
  runsStream: false,
  hasRoom: true,
};
const isNew = { sinceStartMs: 3_000 };
const shared = { sinceSharedMs: 10_000, sinceSearchMs: 12_000 };

// biome-ignore format: a table
test.each<[string, Partial<SearchFacts>, string]>([
  ['has been idle for long', {}, 'end'],
  ['is new', isNew, 'now'],
  ['is a minute old', { sinceStartMs: 60_000, found: 'running' }, 'end'],
  ['has no room', { ...isNew, hasRoom: false, found: 'waiting' }, 'later'],
  ['has shared a backlog', shared, 'now'],
  ['has shared a backlog that still runs', { ...shared, sinceSearchMs: 3_000, found: 'running' }, 'now'],
  ['has shared a backlog that has ended', { ...shared, sinceSearchMs: 3_000 }, 'end'],
  ['has shared a backlog a minute ago', { sinceSharedMs: 60_000, found: 'running' }, 'end'],
  ['is still parking', { sinceSharedMs: 100 }, 'later'],
  ['runs a stream', { ...shared, runsStream: true }, 'later'],
  ['runs a stream, and has not searched for 15 s', { ...shared, runsStream: true, sinceSearchMs: 15_000 }, 'now'],
  ['has just found a stream', { sinceSharedMs: 0, runsStream: true, found: 'waiting' }, 'now'],
])('the search of a worker that %s', (_, facts, expected) => {
  expect(decideSearch({ ...idle, ...facts })).toBe(expected);
});

// biome-ignore format: a table
test.each([
  ['is free', {}, 'waiting'],
  ['is held', { runId: 'other', leaseMs: 60_000 }, 'running'],
  ['has crashed', { runId: 'other', leaseMs: 500 }, 'stopped'],
  ['has a gap', { last: 3 }, 'stopped'],
  ['is in another epoch', { epoch: 2 }, 'stopped'],
  ['has failed', { attempts: 1 }, 'stopped'],
  ['has a retry delay', { wait: { seq: 5, forMs: 60_000 } }, 'stopped'],
  ['is blocked', { blocked: { reason: 'attempts' } }, 'stopped'],
])('the backlog of a stream that %s', (_, fields, expected) => {
  const record = { ...freshCursor(1, 5), ...fields } as never;
  const cursor = { record, version: '1' as never, writtenAtMs: 0, nowMs: 1_000 };
  expect(backlogStateOf(cursor, { consumer: 'c', stream: 's', epoch: 1, seq: 5 })).toBe(expected);
});
