import { describe, expect, test } from 'vitest';
import { diagnose } from '../../../src/operator/diagnosis/decide.ts';
import { backlogFactsOf } from '../../../src/operator/diagnosis/decide-backlog.ts';
import type { StreamFacts } from '../../../src/operator/diagnosis/facts.ts';
import { withoutDraining } from '../../../src/operator/diagnosis/read-backlogs.ts';
import { paceOf, rateText, trendText } from '../../../src/operator/overview/decide-pace.ts';
import type { Job } from '../../../src/shared/execution/job.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { createWorkerActivity } from '../../../src/shared/registry/activity.ts';
import {
  activityIn,
  mergedActivity,
  noActivity,
  waitOf,
} from '../../../src/shared/registry/decide-activity.ts';
import type { RegisteredSubscription } from '../../../src/shared/registry/registry.ts';

const minute = 60_000;
const startMs = 1_800_000_000_000;
const at = (minutes: number) => startMs + minutes * minute;

const jobOf = (publishTimeMs: number, startedAtMs: number, context = {}, attributes = {}) =>
  ({ message: { publishTimeMs, attributes }, context, startedAtMs }) as Job;

type Work = { from?: number; to: number; waitAt?: (minutes: number) => number; isParked?: boolean };

/** The registration after each worker has handled two messages a second, and reported at `to`. */
function reported(...workers: Work[]): RegisteredSubscription {
  let stored = noActivity;
  for (const { from = 0, to, waitAt = () => 0, isParked } of workers) {
    let nowMs = at(from);
    const activity = createWorkerActivity({ nowMs: () => nowMs });
    for (; nowMs < at(to); nowMs += 500) {
      const waitMs = waitAt((nowMs - startMs) / minute) * minute;
      const job = jobOf(nowMs - waitMs, nowMs);
      activity.count('handled', job);
      if (!isParked) activity.noteAck(job.message);
    }
    const merged = mergedActivity(stored, activity.take(), nowMs);
    stored = activityIn({ activity: JSON.parse(JSON.stringify(merged)) });
  }
  return {
    lastSeenAtMs: at(Math.max(...workers.map(({ to }) => to))),
    activity: { lastHandledAtMs: stored.lastHandledMs, buckets: stored.buckets },
  } as RegisteredSubscription;
}

describe('the wait of a message', () => {
  test.for([
    ['its publish time', {}, {}, 10],
    ['its due time', {}, { 'ptk-deliver-at': new Date(at(7)).toISOString() }, 3],
    [
      'the due time of an earlier message of its stream',
      {},
      { 'ptk-seq': '2', 'ptk-source': `o=abcdefgh n=2 t=5 w=1:${at(6) / 1_000}` },
      4,
    ],
    ['the end of a requested retry delay', { waitedUntilMs: at(9) }, {}, 1],
  ] as const)('counts from %s', ([, context, attributes, minutes]) => {
    const waits = waitOf(jobOf(at(0), at(10), context, attributes), at(12));
    expect(waits).toMatchObject({ meanMs: minutes * minute, oldestMs: (minutes + 2) * minute });
  });

  test.for([{ attempt: 2 }, { deliverySource: 'deadLetter' }])('is left out for %j', (context) => {
    expect(waitOf(jobOf(at(0), at(10), context), at(10))).toBeUndefined();
  });

  test('is 0 if the clock of the worker is behind', () => {
    expect(waitOf(jobOf(at(1), at(0)), at(0))).toMatchObject({ meanMs: 0, oldestMs: 0 });
  });
});

describe('the pace of a subscription', () => {
  test.for([
    ['in its first minute, late in a period', [{ from: 3.5, to: 4.5 }], 5, 2],
    ['in steady traffic', [{ to: 32 }], 34, 2],
    ['of several workers', [{ to: 33 }, { to: 33 }, { to: 33 }], 33, 6],
    ['long after the last message', [{ to: 10 }], 40, 0],
  ] as const)('has the true rate %s', ([, workers, now, perSecond]) => {
    expect(paceOf(reported(...workers), at(now))?.perSecond).toBeCloseTo(perSecond, 1);
  });

  test('after a burst, the rate is an average and there is no wait', () => {
    const burst = reported({ from: 4, to: 5, waitAt: () => 7 });
    expect(paceOf({ ...burst, lastSeenAtMs: at(14) }, at(14))).toEqual({ perSecond: 0.2 });
  });

  test('a falling wait is extrapolated to its end', () => {
    const pace = paceOf(reported({ to: 12, waitAt: (now) => 20 - now / 2 }), at(14));
    expect(pace).toMatchObject({ trend: 'falling', caughtUpAtMs: expect.closeTo(at(40), -3) });
    expect(pace?.waitMs).toBeCloseTo(14.5 * minute, -4);
    const minutesOf = (ms: number) => `${Math.round(ms / minute)}m`;
    expect(pace && trendText(pace, at(14), minutesOf)).toBe('falling, ends in about 26m');
    expect(pace && trendText(pace, at(41), minutesOf)).toBe('falling, ends about now');
  });

  test.for([
    ['rising', 12, (now: number) => now],
    ['steady', 12, () => 3],
    ['steady', 12, (now: number) => (now < 10 ? 3 : 0)],
    [undefined, 4, (now: number) => now],
  ] as const)('the trend is %s, without an estimate', ([trend, to, waitAt]) => {
    const pace = paceOf(reported({ to, waitAt }), at(to));
    expect([pace?.trend, pace?.caughtUpAtMs]).toEqual([trend, undefined]);
  });

  test('counts without waits give only a rate', () => {
    const buckets = [{ startMs, handled: 600, failed: 0, waits: { samples: 'many' } }];
    const activity = { lastHandledAtMs: at(5), ...activityIn({ activity: { buckets } }) };
    const registered = { ...reported({ to: 5 }), activity };
    expect(paceOf(registered, at(5))).toEqual({ perSecond: 2 });
  });

  test('a low rate is written in a larger unit', () => {
    const texts = [1234.5, 2.54, 0.05, 0.002, 0].map((perSecond) => rateText({ perSecond }));
    expect(texts).toEqual(['1235/s', '2.5/s', '3/min', '7.2/h', '0']);
  });
});

describe('a stream that has waited since minute 1', () => {
  const backfill = (now: number) => now;
  const diagnosisOf = (
    lowest: 'next' | 'later',
    registered: RegisteredSubscription,
    now: number,
    gapTimeoutMs = 5 * minute,
  ) => {
    const nowMs = at(now);
    const facts: StreamFacts = {
      of: 'stream',
      limits: { gapTimeoutMs, startAt: 1 },
      nowMs,
      cursor: { record: freshCursor(100, 1), version: 'v', writtenAtMs: at(0), nowMs },
      counter: { next: 3, epoch: 100 },
      entry: { state: 'published', attempts: 0, writtenAtMs: at(0) },
      lowest: {
        epoch: 100,
        reason: 'early',
        parkedAtMs: at(1),
        ...(lowest === 'next' ? { seq: 1, dueAtMs: at(2) } : { seq: 2, dueAtMs: nowMs }),
      },
      backlog: backlogFactsOf([registered], nowMs),
    };
    return diagnose(facts);
  };

  test.for([
    [
      'the workers handle messages that are as old',
      { to: 30, waitAt: backfill },
      35,
      'parked',
      'reported',
    ],
    ['their last report is older than the wait', { to: 1 }, 6, 'parked', 'unconfirmed'],
    ['they handle only new messages', { to: 6 }, 7, 'not-swept'],
    ['they have stopped during a backlog', { to: 30, waitAt: backfill }, 37, 'not-swept'],
  ] as const)('with its next message parked: %s', ([, work, now, cause, backlog]) => {
    const level = cause === 'parked' ? 'waiting' : 'problem';
    const diagnosis = diagnosisOf('next', reported(work), now);
    expect([diagnosis.cause, diagnosis.level, diagnosis.backlog]).toEqual([cause, level, backlog]);
  });

  test('is overdue if its workers are running and idle', () => {
    const idle = { ...reported({ to: 1 }), lastSeenAtMs: at(7) };
    expect(diagnosisOf('next', idle, 9).cause).toBe('not-swept');
  });

  test('is offered no skip while Pub/Sub delivers messages that are as old as the missing one', () => {
    const diagnosis = diagnosisOf('later', reported({ to: 30, waitAt: backfill }), 31);
    expect(diagnosis).toMatchObject({ cause: 'undelivered', level: 'waiting' });
    expect(diagnosis.action).toBeUndefined();
  });

  test('is offered a skip if only stored messages were that old, as after the skip in another stream', () => {
    const work = { to: 30, waitAt: backfill, isParked: true };
    expect(diagnosisOf('later', reported(work), 31)).toMatchObject({ action: 'skip' });
  });

  test('with a short gap timeout, is reported without waiting for the next report', () => {
    expect(diagnosisOf('later', reported({ to: 1 }), 2, 10_000).cause).toBe('not-delivered');
  });
});

test.for([
  ['a first publish in flight', 1, 30_000, 0],
  ['a second publish in flight', 2, 30_000, 1],
  ['a back-off after a failure', 1, 1_000, 1],
  ['an expired claim', 1, -1, 1],
] as const)(
  'an outbox entry with %s has the right number of failures',
  ([, attempts, dueInMs, failures]) => {
    const nowMs = startMs;
    const entry = {
      state: 'pending',
      attempts,
      writtenAtMs: dueInMs < 0 ? nowMs - 30_000 : nowMs,
      nextAttemptAtMs: nowMs + dueInMs,
    } as const;
    expect(diagnose({ of: 'message', entry, nowMs })).toMatchObject({
      attempts: failures,
      level: failures > 0 ? 'problem' : 'waiting',
    });
  },
);

test.for([
  ['falls', [500, 500, 480], 'backlogs'],
  ['stays the same', [500, 500, 500], 'problems'],
] as const)('overdue delayed messages whose number %s', async ([, counts, kind]) => {
  const left = [...counts];
  const countDelays = async () => ({ count: left.shift(), isMore: false });
  const reading = {
    queries: { nowMs: () => at(9), countDelays },
    sources: { pause: async () => {} },
  };
  const delay = { id: 'a', generation: 1, state: 'pending', queue: '', messageId: null } as const;
  const late = { ...delay, dueAtMs: at(0), writtenAtMs: at(0) };
  const problem = { diagnosis: diagnose({ of: 'message', delay: late, nowMs: at(9) }) };
  const backlog = { of: 'delays', count: { count: 480, isMore: false }, sinceMs: at(0) };
  const old = { ...delay, dueAtMs: at(-60), writtenAtMs: at(-60) };
  const overtaken = { diagnosis: diagnose({ of: 'message', delay: old, nowMs: at(9) }) };
  expect(await withoutDraining(reading as never, [overtaken, problem], [1, 1])).toEqual({
    backlogs: kind === 'backlogs' ? [backlog] : [],
    problems: kind === 'problems' ? [overtaken, problem] : [overtaken],
  });
});

test('acks alone make no report due, and are part of the next one', () => {
  const activity = createWorkerActivity({ nowMs: () => at(9) });
  activity.noteAck(jobOf(at(1), 0).message);
  expect(activity.hasUnreported()).toBe(false);
  expect(activity.take().buckets).toMatchObject([{ handled: 0, oldestAckedMs: 8 * minute }]);
});
