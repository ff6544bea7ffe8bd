import { expect, test } from 'vitest';
import { deltaBehindRun } from '../../../src/shared/fifo/parking/decide-peers.ts';

const held = { rev: 1, epoch: 5, last: 3, runId: 'a', opId: '', leaseMs: 9, blocked: null };
const source = { origin: 'aaaaaaaaaaaa', stamp: 900, previous: 800 };
const arrival = { epoch: 5, sequence: 9, key: 'k', originMs: 0, isTombstone: false, source };
const deltaAt = (change: object) =>
  deltaBehindRun(
    { record: { ...held, ...change }, version: '1' as never, writtenAtMs: 0, nowMs: 0 },
    arrival,
  );

test('a parked message is left to the run that holds its stream', () =>
  expect(deltaAt({})).toBe(6));

test.each([
  ['is free', { runId: '' }],
  ['has an expired lease', { leaseMs: 0 }],
  ['has reached the message', { last: 8 }],
  ['has passed the message', { last: 9 }],
  ['is in another epoch', { epoch: 4 }],
  ['has another origin', { source: { origin: 'bbbbbbbbbbbb', epoch: 5, seq: 3, stamp: 1 } }],
])('the whole cursor must be read if the stream %s', (_, change) =>
  expect(deltaAt(change)).toBeUndefined(),
);
