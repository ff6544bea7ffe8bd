import { describe, expect, test } from 'vitest';
import { delayCommandOf } from '../../../src/cli/delay/input.ts';
import {
  lineOfCancelled,
  lineOfDelayed,
  lineOfTooLate,
  linesOfRepair,
  linesOfStatus,
  refusals,
} from '../../../src/cli/delay/lines.ts';
import { runCli } from '../../../src/cli/program.ts';
import type { Delayed } from '../../../src/shared/delay/client.ts';
import type { DelayStatus } from '../../../src/shared/delay/status.ts';
import { invocationOf } from '../../support/data/invocation.ts';

const project = { GOOGLE_CLOUD_PROJECT: 'p' };
const queue = 'projects/p/locations/l/queues/q';

describe('pubsub-toolkit delay, before any network call', () => {
  test.each<[string[], string]>([
    [[], 'a subcommand is required: one of status, repair, list, get, cancel, reschedule; see'],
    [['toString'], "unknown command 'toString'"],
    [['status', 'order-17'], "too many arguments for 'status'"],
    [['status', '--hours', '0'], '--hours is "0"; it must be a whole number from 1 to 168'],
    [['status', '--hours', '169'], '--hours is "169"; it must be a whole number from 1 to 168'],
    [['status', '--hours', '1.5'], '--hours is "1.5"; it must be'],
    [['status', '--hours', ''], '--hours is empty'],
    [['status', '--at', 'noon'], "unknown option '--at'"],
    [['repair', '--state', 'fired'], "unknown option '--state'"],
    [['repair', '--force'], "unknown option '--force'"],
    [['cancel', 'a', '--generation', '0'], '--generation is "0"; it must be a whole number from 1'],
    [['get'], "missing required argument 'id'"],
    [['get', ''], 'the delay id must be a non-empty'],
    [['get', 'x'.repeat(1_025)], 'the delay id takes 1025 bytes; at most 1024 are allowed'],
    [['cancel', 'a', 'b'], "too many arguments for 'cancel'"],
    [
      ['list', '--state', 'done'],
      '--state is "done"; it must be one of pending, releasing, fired, cancelled',
    ],
    [['list', 'a'], "too many arguments for 'list'"],
    [['reschedule', 'a'], 'reschedule needs --at'],
    [
      ['reschedule', 'a', '--at', 'tomorrow'],
      'at is "tomorrow"; it must be now, a duration with its unit',
    ],
    [
      ['reschedule', 'a', '--at', '1767225600000'],
      'at is "1767225600000"; it must be now, a duration with its unit',
    ],
    [
      ['reschedule', 'a', '--at', '2026-02-30T00:00:00Z'],
      'at is "2026-02-30T00:00:00Z"; it must be',
    ],
  ])('%j is refused: %s', async (args, sentence) => {
    await expect(runCli(['delay', ...args], project, () => {})).rejects.toThrow(sentence);
  });

  test.each<[Record<string, string>, string]>([
    [{}, 'GOOGLE_CLOUD_PROJECT is not set; set it, or pass --project'],
    [{ ...project, TASK_QUEUES: 'q' }, 'TASK_QUEUES is "q", which has an invalid format'],
  ])('status with %j is refused: %s', async (environment, sentence) => {
    await expect(runCli(['delay', 'status'], environment, () => {})).rejects.toThrow(sentence);
  });

  test('accepts maximum values and a time in the past', () => {
    expect(delayCommandOf(invocationOf('delay', ['status', '--hours', '168']))).toEqual({
      verb: 'status',
      hours: 168,
    });
    expect(delayCommandOf(invocationOf('delay', ['status', '--json']))).toEqual({
      verb: 'status',
      hours: 24,
    });
    const at = '2020-01-01T00:00:00Z';
    expect(delayCommandOf(invocationOf('delay', ['reschedule', '--at', at, '--', '-17']))).toEqual({
      verb: 'reschedule',
      id: '-17',
      at,
    });
    expect(
      delayCommandOf(invocationOf('delay', ['reschedule', '--at', '1h30m', 'a'])),
    ).toMatchObject({ at: 'PT5400S' });
  });
});

describe('the output of pubsub-toolkit delay', () => {
  const status: DelayStatus = {
    queues: [{ queue, state: 'running' }],
    ledger: { pending: 3, releasing: 1, fired: 5, cancelled: 2, overdue: 1 },
    lateness: { fromMs: Date.UTC(2026, 0, 1), count: 0, p50Ms: null, p99Ms: null, highestMs: null },
  };
  const ofStatus = [
    `queue ${queue}: running`,
    'messages: 3 pending, 1 being published, 5 published, 2 cancelled; 1 overdue',
    expect.stringContaining('delay list --state releasing'),
  ];

  test('of a status', () => {
    expect(linesOfStatus(status)).toEqual([
      ...ofStatus,
      'since 2026-01-01T00:00:00.000Z: 0 published',
    ]);
    const lateness = {
      ...status.lateness,
      count: 7,
      p50Ms: 5,
      p99Ms: 86_400_000,
      highestMs: Number.POSITIVE_INFINITY,
    };
    expect(linesOfStatus({ ...status, lateness })).toEqual([
      ...ofStatus,
      'since 2026-01-01T00:00:00.000Z: 7 published, late by at most 5 ms (p50), 86400000 ms (p99), more than a day (max)',
    ]);
    expect(linesOfStatus({ ...status, tasks: { lookedFor: 3, missing: 0 } })).toEqual(
      linesOfStatus(status),
    );
    expect(
      linesOfStatus({ ...status, tasks: { lookedFor: 3, missing: 0, tooNew: 2 } }),
    ).toContainEqual(expect.stringMatching(/^not checked: 2 sampled messages have no task yet/));
    expect(linesOfStatus({ ...status, tasks: { lookedFor: 3, missing: 2 } })).toContain(
      'tasks: missing for 2 of 3 sampled messages; run "delay repair"',
    );
  });

  test('of a repair', () => {
    const repaired = {
      queues: [{ queue, state: 'missing' as const }],
      checked: 9,
      rearmed: 4,
      overdue: 2,
      tooNew: 0,
      failed: 0,
    };
    const lines = [
      `queue ${queue}: missing`,
      'checked 9: 4 tasks recreated, 2 overdue, 0 not repaired',
    ];
    expect(linesOfRepair(repaired)).toEqual(lines);
    const failures = [{ id: 'a\u009b', reason: 'no\nqueue' }];
    expect(linesOfRepair({ ...repaired, failed: 3, failures }).slice(2)).toEqual([
      '"a\\u009b": not repaired: no\\u000aqueue',
      'and 2 more',
    ]);
    expect(linesOfRepair({ ...repaired, tooNew: 3 })).toEqual([
      ...lines,
      '3 without a task were written in the last minute and may still get one: run this again in a minute',
    ]);
  });

  const delayed: Delayed = {
    id: 'order-17',
    state: 'pending',
    generation: 2,
    dueAtMs: Date.UTC(2026, 0, 31, 9, 30),
    target: 'final',
    key: 'k',
    recurrence: null,
    messageId: null,
  };
  test.each<[Partial<Delayed>, string]>([
    [{}, '"order-17": pending, due 2026-01-31T09:30:00.000Z, generation 2, to final, key "k"'],
    [
      { state: 'fired', messageId: '77' },
      '"order-17": fired, due 2026-01-31T09:30:00.000Z, generation 2, to final, key "k", last published as 77',
    ],
    [
      { state: 'fired', messageId: '', isDeadLetter: true },
      '"order-17": fired, due 2026-01-31T09:30:00.000Z, generation 2, to final, key "k", as a dead letter',
    ],
    [
      { state: 'cancelled', target: '', key: '', generation: 1 },
      '"order-17": cancelled, due 2026-01-31T09:30:00.000Z, generation 1',
    ],
    [
      { recurrence: { everyMs: 60_000 } },
      '"order-17": pending, due 2026-01-31T09:30:00.000Z, generation 2, to final, key "k", every 60000 ms',
    ],
    [
      { id: 'a\u001b[2J"', recurrence: { cron: '0 9 * * *', timeZone: 'Europe/Berlin' } },
      '"a\\u001b[2J\\"": pending, due 2026-01-31T09:30:00.000Z, generation 2, to final, key "k", by cron "0 9 * * *" in Europe/Berlin',
    ],
  ])('of an entry: %j', (changes, line) => {
    expect(lineOfDelayed({ ...delayed, ...changes })).toBe(line);
  });

  test('of a cancellation and of rejected commands', () => {
    expect(lineOfCancelled('a', true)).toBe('"a": cancelled');
    expect(lineOfCancelled('a', false)).toMatch(
      /^"a": no stored message was changed; the id was unknown, and a message that was already published under it is discarded/,
    );
    expect(Object.values(refusals).map((refusal) => refusal('a'))).toEqual([
      'refused: no delayed message has the id "a"',
      'refused: "a" is cancelled',
      'refused: "a" is already published, or is being published',
      'refused: "a" has a different generation now; "delay get" shows it',
    ]);
    expect(lineOfTooLate('a')).toBe(
      'refused: "a" is already published, or is being published; it will not recur',
    );
  });
});
