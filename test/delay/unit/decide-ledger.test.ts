import { describe, expect, test } from 'vitest';
import type {
  Dispatched,
  ReleaseDecision,
  ScheduleDecision,
} from '../../../src/shared/delay/decide.ts';
import {
  awaitsTask,
  cancelled,
  claimed,
  created,
  decideCancel,
  decideRelease,
  decideReschedule,
  decideSchedule,
  neverScheduled,
  replaced,
  rescheduled,
} from '../../../src/shared/delay/decide.ts';
import type { DelayRecord, Instruction } from '../../../src/shared/delay/ledger.ts';
import { entry, instruction, storedEntry, wanted } from '../support/delay-entries.ts';

const newer = (changes: Partial<Instruction> = {}) =>
  wanted({
    instr: instruction({ publishTimeMs: 2_000, messageId: '60', key: 'instruction 2', ...changes }),
  });
const unreadable = expect.objectContaining({ code: 'RECORD_UNREADABLE' });

describe('decideSchedule for a message', () => {
  test('creates the entry if none is stored', () => {
    expect(decideSchedule(undefined, wanted())).toEqual({
      kind: 'write',
      record: created(wanted()),
    });
  });

  const states: DelayRecord['state'][] = ['pending', 'releasing', 'fired', 'cancelled'];
  test.each<[string, Partial<Instruction>, Partial<DelayRecord>, ScheduleDecision['kind']]>([
    ['1 ms older', { publishTimeMs: 999 }, {}, 'superseded'],
    ['1 ms newer', { publishTimeMs: 1_001 }, {}, 'write'],
    [
      'of the same ms, with a lower id',
      { publishTimeMs: 1_000, messageId: '49' },
      {},
      'superseded',
    ],
    [
      'of the same ms, with the same id',
      { publishTimeMs: 1_000, messageId: '50' },
      {},
      'superseded',
    ],
    ['of the same ms, with a higher id', { publishTimeMs: 1_000, messageId: '51' }, {}, 'write'],
    [
      'of the same ms, with a longer and so higher id',
      { publishTimeMs: 1_000, messageId: '100' },
      {},
      'write',
    ],
    [
      'of the same ms, with a shorter and so lower id',
      { publishTimeMs: 1_000, messageId: '9' },
      {},
      'superseded',
    ],
    ['1 ms older, with a higher id', { publishTimeMs: 999, messageId: '51' }, {}, 'superseded'],
    ['1 ms newer, with a lower id', { publishTimeMs: 1_001, messageId: '49' }, {}, 'write'],
    [
      'the same, delivered again',
      { publishTimeMs: 1_000, messageId: '50', key: 'instruction 1' },
      {},
      'same',
    ],
    [
      'identical, but published earlier',
      { publishTimeMs: 999, messageId: '49', key: 'instruction 1' },
      {},
      'same',
    ],
    [
      'older, with another content',
      { publishTimeMs: 999, messageId: '49', key: 'instruction 1', content: 'b' },
      {},
      'superseded',
    ],
    [
      'republished after it was replaced',
      { publishTimeMs: 5_000 },
      { seen: ['instruction 2', 'instruction 0'] },
      'write',
    ],
  ])('an instruction that is %s', (_, instr, stored, kind) => {
    for (const state of states) {
      const { record } = storedEntry({ instr: instruction({ content: 'a' }), ...stored, state });
      const expected =
        kind === 'write' ? { kind, record: replaced(record, newer(instr)) } : { kind, record };
      expect(decideSchedule({ ...storedEntry(), record }, newer(instr))).toEqual(expected);
    }
  });

  const week = 604_800_000;
  test.each<[string, number, number, string, ScheduleDecision['kind']]>([
    ['9:59 min later, with a delay', 600_999, 700_000, 'a', 'same'],
    ['10 min later, with a delay', 601_000, 700_000, 'a', 'write'],
    ['a week later, for the same instant', week, 90_000, 'a', 'same'],
    ['a week later, due at once', week, week, 'a', 'write'],
    ['at once, with another content', 1_001, 90_000, 'b', 'write'],
    ['a week later, for the same instant, with another content', week, 90_000, 'b', 'write'],
  ])(
    'detects whether a released message is a duplicate when republished %s',
    (_, publishTimeMs, dueAtMs, content, kind) => {
      const again = { ...newer({ publishTimeMs, key: 'instruction 1', content }), dueAtMs };
      const decided = (changes: Partial<DelayRecord>) =>
        decideSchedule(storedEntry({ instr: instruction({ content: 'a' }), ...changes }), again)
          .kind;
      expect([decided({ state: 'releasing' }), decided({ state: 'fired' })]).toEqual([kind, kind]);
      // An entry that has not been published is replaced by the newest message.
      expect([decided({ state: 'pending' }), decided({ state: 'cancelled' })]).toEqual([
        'write',
        'write',
      ]);
    },
  );

  test('a dead-lettered message is scheduled again when republished', () => {
    const again = newer({ publishTimeMs: 100_000, key: 'instruction 1' });
    expect(decideSchedule(storedEntry({ state: 'fired', messageId: 'out' }), again).kind).toBe(
      'same',
    );
    expect(decideSchedule(storedEntry({ state: 'fired', messageId: '' }), again).kind).toBe(
      'write',
    );
  });

  test('an entry released by 0.1.0 matches a republished message with any content', () => {
    const again = newer({ publishTimeMs: 1_001, key: 'instruction 1', content: 'b' });
    expect(decideSchedule(storedEntry({ state: 'fired' }), again).kind).toBe('same');
    expect(decideSchedule(storedEntry({ state: 'pending' }), again).kind).toBe('write');
  });

  test.each<[number, ScheduleDecision['kind']]>([
    [6_999, 'superseded'],
    [7_001, 'write'],
  ])(
    'a message published at %i applies only if newer than a cancel or reschedule at 7,000',
    (publishTimeMs, kind) => {
      const after = [
        neverScheduled('order 7', 7_000, 'op', 'i'),
        cancelled(entry(), 7_000, 'op'),
        rescheduled(entry(), 99_000, 7_000, 'op'),
      ];
      for (const record of after)
        expect(decideSchedule({ ...storedEntry(), record }, newer({ publishTimeMs })).kind).toBe(
          kind,
        );
    },
  );

  test.each<[number, ScheduleDecision['kind']]>([
    [1_000, 'superseded'],
    [1_001, 'write'],
  ])(
    'a message published at %i applies only if newer than an API call at 1,000',
    (publishTimeMs, kind) => {
      const called = storedEntry({ instr: instruction({ messageId: '', key: 'call 1' }) });
      expect(decideSchedule(called, newer({ publishTimeMs })).kind).toBe(kind);
    },
  );

  test('rejects an entry written by a later version', () => {
    expect(() => decideSchedule(storedEntry({ v: 2 as 1 }), wanted())).toThrow(unreadable);
  });
});

describe('decideSchedule for an API call', () => {
  const call = (publishTimeMs: number) => newer({ publishTimeMs, messageId: '', key: 'call 2' });
  test.each<[string, number, number]>([
    ['after the stored instruction', 1_001, 1_001],
    ['in the same ms', 1_000, 1_000],
    ['with a clock that is behind', 999, 1_000],
  ])(
    'a call made %s replaces the entry and keeps the later time',
    (_, calledAtMs, publishTimeMs) => {
      const { record } = storedEntry();
      expect(decideSchedule(storedEntry(), call(calledAtMs))).toEqual({
        kind: 'write',
        record: replaced(record, newer({ publishTimeMs, messageId: '', key: 'call 2' })),
      });
    },
  );

  test('also replaces a cancelled or published entry', () => {
    for (const state of ['releasing', 'fired', 'cancelled'] as const)
      expect(decideSchedule(storedEntry({ state }), call(1_001))).toMatchObject({
        kind: 'write',
        record: { state: 'pending', generation: 5 },
      });
  });

  test.each<[string, number, object, 'same' | 'write']>([
    ['a minute later', 60_000, {}, 'same'],
    [
      'a minute later with another body',
      60_000,
      { instr: { publishTimeMs: 60_000, messageId: '', key: 'call 2', content: 'b' } },
      'write',
    ],
    ['a minute later with another key', 60_000, { key: 'order 18' }, 'write'],
    ['a minute later to another topic', 60_000, { target: 'projects/p/topics/other' }, 'write'],
    ['an hour later, for a future time', 3_600_000, { dueAtMs: 3_700_000 }, 'write'],
    ['an hour later, for a past time', 3_600_000, { dueAtMs: 3_500_000 }, 'same'],
  ])(
    'detects whether a call duplicates a released message when repeated %s',
    (_, publishTimeMs, changes, kind) => {
      const again = {
        ...newer({ publishTimeMs, messageId: '', key: 'call 2', content: 'a' }),
        dueAtMs: 70_000,
        target: 'final',
        key: 'k',
        ...changes,
      };
      const stored = storedEntry({
        state: 'fired',
        messageId: '17',
        instr: instruction({ messageId: '', key: 'call 1', content: 'a' }),
      });
      expect(decideSchedule(stored, again).kind).toBe(kind);
    },
  );

  test('a retry that finds its own write changes nothing', () => {
    const stored = storedEntry({ instr: call(1_001).instr });
    expect(decideSchedule(stored, call(1_001))).toEqual({ kind: 'same', record: stored.record });
  });

  test('a retry whose write has been replaced is superseded', () => {
    const stored = storedEntry({ seen: ['call 2'] });
    expect(decideSchedule(stored, call(1_001))).toEqual({
      kind: 'superseded',
      record: stored.record,
    });
  });
});

describe('decideCancel and decideReschedule', () => {
  test.each<[DelayRecord['state'], Partial<DelayRecord>, string]>([
    ['pending', {}, 'write'],
    ['releasing', { runId: 'run', leaseMs: 500 }, 'tooLate'],
    ['releasing', { runId: '', leaseMs: 0 }, 'tooLate'],
    ['fired', {}, 'tooLate'],
    ['cancelled', { message: null }, 'cancelled'],
  ])('succeed only if the entry’s state allows: %s (%j)', (state, changes, kind) => {
    // The lease has expired, but its holder may already have published the message.
    const stored = storedEntry({ state, ...changes }, 60_000);
    const { record, nowMs } = stored;
    // Cancelling a cancelled entry succeeds, and updates the time of the cancellation.
    const cancels = kind !== 'tooLate';
    expect(decideCancel(stored, 'op')).toEqual({
      kind: cancels ? 'write' : kind,
      record: cancels ? cancelled(record, nowMs, 'op') : record,
    });
    expect(decideReschedule(stored, 99_000, 'op')).toEqual({
      kind,
      record: kind === 'write' ? rescheduled(record, 99_000, nowMs, 'op') : record,
    });
  });

  test('cancelling a recurrence during release makes the current occurrence the last', () => {
    const recurrence = { everyMs: 60_000 };
    expect(
      decideCancel(
        storedEntry({ state: 'releasing', runId: 'run', leaseMs: 500, recurrence }),
        'op',
      ),
    ).toEqual({
      kind: 'write',
      record: entry({
        state: 'releasing',
        runId: 'run',
        leaseMs: 500,
        recurrence: null,
        rev: 10,
        opId: 'op',
        key: 'k@1970-01-01T00:01:30.000Z',
      }),
    });
  });

  test('use the store’s clock', () => {
    expect(decideCancel(storedEntry({}, 6_000), 'op').record.instr.publishTimeMs).toBe(7_000);
    expect(decideReschedule(storedEntry({}, 6_000), 99_000, 'op').record).toMatchObject({
      armedAtMs: 7_000,
      instr: { publishTimeMs: 7_000 },
    });
  });

  test('reject an entry written by a later version', () => {
    expect(() => decideCancel(storedEntry({ v: 2 as 1 }), 'op')).toThrow(unreadable);
    expect(() => decideReschedule(storedEntry({ v: 2 as 1 }), 99_000, 'op')).toThrow(unreadable);
  });
});

describe('decideRelease', () => {
  const task: Dispatched = {
    id: 'order 7',
    incarnation: 'first',
    generation: 4,
    hasMoreHops: false,
    runId: 'mine',
    leaseMs: 700,
  };
  const running = { state: 'releasing', runId: 'other', leaseMs: 500 } as const;
  const record = (
    kind: 'ended' | 'rearm' | 'hop',
    changes: Partial<DelayRecord> = {},
  ): ReleaseDecision => ({
    kind,
    record: entry(changes),
  });
  const claim = (changes: Partial<DelayRecord> = {}): ReleaseDecision => ({
    kind: 'claim',
    record: claimed(entry(changes), 'mine', 700),
  });

  test.each<[string, Partial<DelayRecord>, number, Partial<Dispatched>, ReleaseDecision]>([
    [
      'an entry that was deleted and recreated',
      { incarnation: 'second' },
      0,
      {},
      { kind: 'missing' },
    ],
    ['fired', { state: 'fired' }, 0, {}, record('ended', { state: 'fired' })],
    ['cancelled', { state: 'cancelled' }, 0, {}, record('ended', { state: 'cancelled' })],
    [
      'fired in a newer generation',
      { state: 'fired', generation: 5 },
      0,
      {},
      record('ended', { state: 'fired', generation: 5 }),
    ],
    [
      'cancelled, at a hop',
      { state: 'cancelled' },
      0,
      { hasMoreHops: true },
      record('ended', { state: 'cancelled' }),
    ],
    ['a newer generation', { generation: 5 }, 0, {}, record('rearm', { generation: 5 })],
    [
      'a newer generation, at a hop',
      { generation: 5 },
      0,
      { hasMoreHops: true },
      record('rearm', { generation: 5 }),
    ],
    [
      'a newer generation that is being released',
      { ...running, generation: 5 },
      0,
      {},
      record('rearm', { ...running, generation: 5 }),
    ],
    ['an older generation', { generation: 3 }, 0, {}, record('ended', { generation: 3 })],
    [
      'an older generation that is being released',
      { ...running, generation: 3 },
      0,
      {},
      record('ended', { ...running, generation: 3 }),
    ],
    ['the task’s generation, at a hop', {}, 0, { hasMoreHops: true }, record('hop')],
    ['the task’s generation, pending', {}, 0, {}, claim()],
    ['the task’s generation, pending for a day', {}, 86_400_000, {}, claim()],
    ['another run, just begun', running, 0, {}, { kind: 'busy', retryAfterMs: 500 }],
    [
      'another run, 1 ms before its lease is over',
      running,
      499,
      {},
      { kind: 'busy', retryAfterMs: 1 },
    ],
    ['another run whose lease just expired', running, 500, {}, claim(running)],
    [
      'another run that released its lease',
      { state: 'releasing', runId: '', leaseMs: 0 },
      0,
      {},
      claim({ state: 'releasing', runId: '', leaseMs: 0 }),
    ],
  ])('decides for the stored state: %s', (_, changes, ageMs, dispatched, decision) => {
    expect(decideRelease(storedEntry(changes, ageMs), { ...task, ...dispatched })).toEqual(
      decision,
    );
  });

  test('reports a missing entry', () => {
    expect(decideRelease(undefined, task)).toEqual({ kind: 'missing' });
  });

  test('rejects an entry written by a later version', () => {
    expect(() => decideRelease(storedEntry({ v: 2 as 1 }), task)).toThrow(unreadable);
  });
});

describe('whether a repair checks an entry that is', () => {
  const running = { state: 'releasing', runId: 'other', leaseMs: 70_000 } as const;
  test.each<[string, Partial<DelayRecord>, number, boolean]>([
    ['pending, written 59,999 ms ago', {}, 59_999, false],
    ['pending, written 60,000 ms ago', {}, 60_000, true],
    ['releasing, 1 ms before its lease is over', running, 69_999, false],
    ['releasing, with a lease that just expired', running, 70_000, true],
    ['releasing without a lease, written 59,999 ms ago', { state: 'releasing' }, 59_999, false],
    ['releasing without a lease, written 60,000 ms ago', { state: 'releasing' }, 60_000, true],
    ['fired', { state: 'fired' }, 86_400_000, false],
    ['cancelled', { state: 'cancelled' }, 86_400_000, false],
  ])('%s: $3', (_, changes, ageMs, looks) => {
    expect(awaitsTask(storedEntry(changes, ageMs), 60_000)).toBe(looks);
  });
});
