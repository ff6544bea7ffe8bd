import { expect, test } from 'vitest';
import { keyHashOf } from '../../../src/shared/core/message.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import {
  decideEarlierRound,
  type FailedMessage,
  isDueInReplay,
  isHandledMeanwhile,
  type LaterRuns,
  retryRoundOf,
} from '../../../src/shared/failures/dead-letters/decide-handled.ts';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { noDirective } from '../../../src/shared/fifo/directives/decide.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { storedRecord } from '../../support/data/dedup-records.ts';

type Changes = {
  letter?: Partial<FailedMessage>;
  cursor?: Partial<Cursor>;
  run?: Partial<DedupRecord>;
};

/**
 * By default, message 5 has failed in the stream's original run (round 0), and a replay of the
 * stream has since moved past it.
 */
const runsOf = ({ letter, cursor, run }: Changes): LaterRuns => ({
  letter: {
    consumer: 'c',
    key: 'k',
    stream: 's',
    epoch: 1,
    seq: 5,
    round: 0,
    reason: 'attempts',
    detail: '',
    deadAtMs: 100,
    ...letter,
  },
  message: { ...testMessage({}), messageId: 'dead' },
  key: 'k',
  content: { fingerprint: 'f' },
  cursor: { ...freshCursor(1, 1), round: 1, last: 8, ...cursor },
  round: 0,
  run: storedRecord({ state: 'failed', ...run }, 0),
});

const done = { state: 'done' } as const;
const other = { ...done, fingerprint: 'other' };
const replay = { atMs: 200, last: 2, isFinal: true };
const compact = { replay, unrecorded: 8, recent: [{ seq: 5, key: keyHashOf('k'), originMs: 1 }] };

// biome-ignore format: a table
test.each<[string, Changes, boolean]>([
  ['a record that is done', { run: done }, true],
  ['equal content in a record that has expired', { run: { ...done, ttlMs: 0 } }, false],
  ['a forwarded copy of a replaced message', { letter: { reason: 'deliveries' }, run: { ...other, supersedes: 'f' } }, true],
  ['a crashed run that a conflict has replaced', { letter: { reason: 'abandoned' }, run: { ...other, supersedes: 'f' } }, false],
  ['a message that was handled and then replaced', { run: { ...other, supersedes: 'f' } }, true],
  ['a record that has failed', {}, false],
  ['a key that another message has finished', { run: other }, false],
  ['its own message id under another fingerprint rule', { run: { ...other, messageId: 'dead' } }, true],
  ['a conflict with its own message id', { letter: { reason: 'conflict' }, run: { ...other, messageId: 'dead' } }, false],
  ['a forwarded message that its stream has passed', { letter: { reason: 'deliveries' }, run: done }, true],
  ['a forwarded message that its stream waits for', { letter: { reason: 'deliveries' }, run: done, cursor: { last: 4 } }, false],
  ['a compact replay of version 0.6.0', { cursor: compact }, true],
  ['a compact replay from a later message', { cursor: { ...compact, replay: { ...replay, last: 5 } } }, false],
  ['a compact replay before the failure', { cursor: { ...compact, replay: { ...replay, atMs: 50 } } }, false],
  ['a compact replay that has left the message out', { cursor: { ...compact, recent: [] } }, false],
  ['a compact replay that has diverted the message', { cursor: { ...compact, unrecorded: 4 } }, false],
])('with %s, %j, the message is handled: %s', (_, changes, expected) => {
  expect(isHandledMeanwhile(runsOf(changes))).toBe(expected);
});

const rewound = { last: 2, rewind: { epoch: 1, round: 1, last: 8, skipped: [], replayMs: 200 } };

// biome-ignore format: a table
test.each<[string, number, Changes]>([
  ['whose stream was never replayed', 0, { cursor: { round: 0 } }],
  ['that a replay has not covered', 1, {}],
  ['that a replay has yet to reach', 1, { cursor: rewound }],
  ['that an earlier run has handled', 0, { cursor: rewound, run: done }],
  ['that is a conflict', 0, { cursor: rewound, letter: { reason: 'conflict' } }],
  ['that replaces another message', 0, { cursor: rewound, run: { supersedes: 'other' } }],
])('the retry of a message %s runs in round %d', (_, expected, changes) => {
  expect(retryRoundOf(runsOf(changes))).toBe(expected);
});

// A skip that is interrupted leaves the dead letter of a message beyond the cursor.
test.each([
  [8, true],
  [4, true],
  [2, false],
])('in a stream rewound from %d to 2, the retry of message 5 waits: %s', (last, expected) => {
  const rewind = { epoch: 1, round: 1, last, skipped: [] };
  const runs = runsOf({ letter: { reason: 'skipped' }, cursor: { last: 2, rewind } });
  expect(isDueInReplay(runs, noDirective, 0)).toBe(expected);
});

test.each([
  ['waits for a lease', { state: 'running' }, 400, { kind: 'wait', ms: 600 }],
  ['gives up a crashed run', { state: 'running' }, 1_000, { write: { givenUp: true } }],
  ['gives up a postponed run', { state: 'failed' }, 0, { write: { givenUp: true } }],
  [
    'keeps the run of another message',
    { state: 'failed', messageId: 'other' },
    0,
    { kind: 'keep' },
  ],
  ['keeps a finished run', { state: 'done' }, 0, { kind: 'keep' }],
  [
    "keeps a stream's own run",
    { state: 'running', seqRef: { stream: 's', epoch: 1, sequence: 5 } },
    400,
    { kind: 'keep' },
  ],
] as const)('in an earlier round, a retry %s', (_, changes, ageMs, expected) => {
  const run = storedRecord({ leaseMs: 1_000, seqRef: null, messageId: 'dead', ...changes }, ageMs);
  expect(decideEarlierRound(run, 'dead')).toMatchObject(expected);
});
