import { describe, expect, test } from 'vitest';
import type { Stored } from '../../../src/shared/core/ports.ts';
import {
  claimed,
  created,
  decideCancel,
  decideSchedule,
  keyAtRelease,
  recurring,
  released,
  replaced,
} from '../../../src/shared/delay/decide.ts';
import type { DelayRecord, RequestedEntry } from '../../../src/shared/delay/ledger.ts';

const daily = { everyMs: 86_400_000 };
let calls = 0;

/** A call of `schedule`, whose default key is new each time. */
const call = (body: string, more: Partial<RequestedEntry> = {}): RequestedEntry => ({
  id: 'report',
  target: 'reports',
  key: `report/${++calls}`,
  dueAtMs: 5_000,
  recurrence: daily,
  instr: { publishTimeMs: calls, messageId: '', key: `call ${calls}`, content: body },
  packed: { message: { data: Buffer.from(body), attributes: { version: body } } },
  seqRef: null,
  queue: 'q',
  shard: 0,
  incarnation: 'i',
  opId: `op ${calls}`,
  ...more,
});
const stored = (record: DelayRecord): Stored<DelayRecord> => ({
  record,
  version: 'v' as never,
  writtenAtMs: 0,
  nowMs: 0,
});
const scheduled = (record: DelayRecord, ...wanted: RequestedEntry[]) =>
  wanted.reduce((entry, one) => decideSchedule(stored(entry), one).record, record);
const cancelled = (record: DelayRecord) => decideCancel(stored(record), 'cancel').record;

const releasing = claimed(created(call('old', { dueAtMs: 1_000 })), 'run', 500);
const occurrenceOf = (record: DelayRecord) => ({
  state: record.state,
  runId: record.runId,
  key: keyAtRelease(record),
  body: record.message && Buffer.from(record.message.data).toString(),
});
const nextOf = (record: DelayRecord) => {
  const { state, dueAtMs, message } = released(record, 'id', record.recurrence ? 2_000 : undefined);
  return [state, dueAtMs, message?.attributes.version];
};

describe('a schedule that changes while an occurrence is being released', () => {
  const hourly = { recurrence: { everyMs: 3_600_000 } };

  test.each<[string, DelayRecord, unknown[]]>([
    ['a new body', scheduled(releasing, call('new')), ['pending', 2_000, 'new']],
    [
      'two new bodies',
      scheduled(releasing, call('new'), call('newer')),
      ['pending', 2_000, 'newer'],
    ],
    ['a rollback', scheduled(releasing, call('new'), call('old')), ['pending', 2_000, 'old']],
    ['new times', scheduled(releasing, call('new', hourly)), ['pending', 5_000, 'new']],
    [
      'new times and a restart',
      scheduled(releasing, call('new', hourly), call('new', { ...hourly, dueAtMs: 9_000 })),
      ['pending', 5_000, 'new'],
    ],
    [
      'a cancellation first',
      scheduled(cancelled(releasing), call('new')),
      ['pending', 5_000, 'new'],
    ],
    [
      'a cancellation last',
      cancelled(scheduled(releasing, call('new'))),
      ['fired', 1_000, undefined],
    ],
    [
      'two cancellations',
      cancelled(scheduled(cancelled(releasing), call('new'))),
      ['fired', 1_000, undefined],
    ],
  ])('keeps that occurrence, and then applies %s', (_, record, next) => {
    expect(occurrenceOf(record)).toEqual(occurrenceOf(releasing));
    expect(nextOf(record)).toEqual(next);
  });

  test('recognizes its own write after a lost response', () => {
    const wanted = call('new');
    expect(decideSchedule(stored(scheduled(releasing, wanted)), wanted).kind).toBe('same');
  });

  test('gives the due occurrence to a new topic', () => {
    expect(scheduled(releasing, call('new', { target: 'other' }))).toMatchObject({
      state: 'pending',
      target: 'other',
      dueAtMs: 1_000,
    });
  });

  // Version 0.5.0 keeps the field that it does not know.
  const waiting = scheduled(releasing, call('new'));
  const { successor = null } = waiting;
  test.each<[string, DelayRecord, unknown[]]>([
    ['replaces it', { ...replaced(waiting, call('its')), successor }, ['pending', 2_000, 'its']],
    ['cancels it', { ...cancelled(waiting), successor }, ['fired', 1_000, undefined]],
    ['releases the occurrence', recurring(waiting, 'id', 1_500), ['pending', 2_000, 'new']],
  ])('follows the latest call if version 0.5.0 %s', (_, record, next) => {
    expect(nextOf(record)).toEqual(next);
  });
});
