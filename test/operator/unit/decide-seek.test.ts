import { expect, test } from 'vitest';
import { decideSeek } from '../../../src/operator/restore/decide-seek.ts';

const hour = 3_600_000;
const nowMs = 10_000 * hour;
const ago = (hours: number) => nowMs - hours * hour;

const factsWith = ({ history = {}, consumer = {}, backlogMs = nowMs }) => ({
  nowMs,
  backlogMs,
  retention: { retainAcked: true, retentionSeconds: 36_000, topicRetentionSeconds: 360_000 },
  consumer: {
    lastSeenAtMs: ago(5),
    firstUseMs: ago(500),
    history: {
      sinceMs: ago(500),
      dedupTtlMs: 200 * hour,
      raisedMs: 0,
      earlierTtlMs: 0,
      silentFromMs: 0,
      silentUntilMs: 0,
      ...history,
    },
    ...consumer,
  },
});
const shortTtl = { dedupTtlMs: 20 * hour };

test.each([
  ['a long TTL', {}, 100, 'retention'],
  ['a short TTL', { history: shortTtl }, 18, 'dedup'],
  ['a raised TTL', { history: { raisedMs: ago(6), earlierTtlMs: 20 * hour } }, 18, 'dedup'],
  ['dedup that was off', { history: { raisedMs: ago(6) } }, 6, 'dedup'],
  ['a backup without a history', { consumer: { history: undefined } }, 9, 'dedup'],
  ['a new consumer', { consumer: { firstUseMs: ago(7) }, backlogMs: ago(7) }, 7, 'firstUse'],
])('without a time, %s limits the seek', (_, given, hours, limit) => {
  expect(decideSeek(factsWith(given), undefined)).toEqual({
    toMs: ago(hours),
    uncovered: { beforeMs: ago(hours), limit },
  });
});

test.each([
  ['no deduplication', { history: { dedupTtlMs: 0 } }],
  ['an unknown first use', { consumer: { firstUseMs: undefined } }],
  ['a backlog that is older than the records', { history: shortTtl, backlogMs: ago(21) }],
])('with %s, the seek needs a time', (_, given) => {
  expect(decideSeek(factsWith(given), undefined)).toEqual({
    reason: expect.stringContaining('--seek TIME'),
  });
});

test('a backup that is older than the retention reports the gap', () => {
  const consumer = { lastSeenAtMs: ago(150) };
  expect(decideSeek(factsWith({ consumer }), undefined)).toMatchObject({ uncovered: consumer });
});

test.each([
  ['stays before the last heartbeat', { consumer: { lastSeenAtMs: ago(1) } }, ago(3)],
  ['stays without deduplication', { history: { dedupTtlMs: 0 } }, ago(3)],
  ['moves before the last heartbeat', {}, ago(5) - 60_000],
  [
    'moves before the silence that restarted workers have ended',
    { consumer: { lastSeenAtMs: nowMs }, history: { silentFromMs: ago(5), silentUntilMs: ago(1) } },
    ago(5) - 60_000,
  ],
])('a given time %s', (_, given, toMs) => {
  expect(decideSeek(factsWith(given), ago(3))).toMatchObject({ toMs });
});

test('a given time long after the last heartbeat is reported, also if it cannot be moved', () => {
  const facts = factsWith({ history: { dedupTtlMs: 0 } });
  expect(decideSeek(facts, ago(3))).toEqual({ toMs: ago(3), silentSinceMs: ago(5) });
  expect(decideSeek(facts, ago(5) + 60_000)).toEqual({ toMs: ago(5) + 60_000 });
});
