import { describe, expect, test } from 'vitest';
import { retentionReaderOf } from '../../../src/operator/subscriptions/projects.ts';
import { type ReadRetention, readStanding } from '../../../src/operator/subscriptions/standing.ts';
import type { RegisteredSubscription } from '../../../src/shared/registry/registry.ts';

const day = 86_400_000;
const nowMs = Date.parse('2026-06-10T00:00:00Z');

function registered(more: Partial<RegisteredSubscription>): RegisteredSubscription {
  const own = { version: '0.3.0', lastSeenAtMs: nowMs, deadLetterTopic: '' };
  return {
    ...own,
    consumer: 'crm',
    name: 'crm',
    topic: 'projects/shop/topics/orders',
    delivery: 'pull',
    policyTopic: '',
    gapTimeoutMs: null,
    keys: 'database',
    storesDeadLetters: true,
    status: 'up',
    service: { ...own, program: 'connect', name: '', revision: '', project: 'shop', queues: [] },
    pausedSinceMs: undefined,
    isWorkerPaused: false,
    lacksTicks: false,
    activity: { lastHandledAtMs: undefined, buckets: [] },
    ...more,
  };
}

const standingOf = (read: ReadRetention, ...all: Partial<RegisteredSubscription>[]) =>
  readStanding(all.map(registered), read, nowMs);
const twoDays = async () => 2 * day;
const down = { status: 'down', lastSeenAtMs: nowMs - 400 * day } as const;

describe('a pause', () => {
  const handledAgo = (ms: number) => ({ activity: { lastHandledAtMs: nowMs - ms, buckets: [] } });

  test.each<[string, Partial<RegisteredSubscription>, string, string]>([
    [
      'shorter than half the retention is a warning',
      { pausedSinceMs: nowMs - day + 1 },
      'warning',
      'paused since',
    ],
    [
      'of half the retention is an error',
      { pausedSinceMs: nowMs - day },
      'error',
      'delete its backlog by 2026-06-11',
    ],
    [
      'longer than the retention is an error',
      { pausedSinceMs: nowMs - 3 * day },
      'error',
      'has been deleting',
    ],
    [
      'of a registration that lacks its activity is a warning',
      { pausedSinceMs: nowMs, activity: undefined },
      'warning',
      'paused since',
    ],
    [
      'of one worker is a warning',
      { isWorkerPaused: true, ...handledAgo(1) },
      'warning',
      'subscription.resume()',
    ],
    [
      'of a worker is an error if nothing was handled for half the retention',
      { isWorkerPaused: true, ...handledAgo(day) },
      'error',
      'delete its backlog',
    ],
  ])('%s', async (_, more, level, text) => {
    const { pauses } = await standingOf(twoDays, more);
    expect(pauses).toMatchObject([{ level }]);
    expect(JSON.stringify(pauses)).toContain(text);
  });

  test('of a worker ends with that worker', async () => {
    expect((await standingOf(twoDays, { isWorkerPaused: true, ...down })).pauses).toEqual([]);
  });

  test('is judged by the default retention if Pub/Sub does not answer', async () => {
    const { pauses } = await standingOf(
      () => Promise.reject(new Error('unavailable')),
      { pausedSinceMs: nowMs - 3 * day },
      { name: 'b', pausedSinceMs: nowMs - 4 * day },
    );
    expect(pauses.map(({ level }) => level)).toEqual(['warning', 'error']);
  });
});

describe('a silent service', () => {
  const retentionMs = async (name: string) =>
    name === 'projects/shop/subscriptions/crm' ? 'missing' : day;
  const deleted = retentionReaderOf({
    config: { projectId: 'operations' },
    resources: { retentionMs },
  } as never);

  test('is not retired while its subscription exists, or cannot be read', async () => {
    for (const read of [twoDays, async () => undefined])
      expect((await standingOf(read, down)).retired).toEqual([]);
  });

  test('is looked up in its own project', async () => {
    const service = { ...registered({}).service, project: 'other' };
    expect((await standingOf(deleted, { ...down, service })).retired).toEqual([]);
  });

  test('is retired with its subscription, and its pause no longer counts', async () => {
    expect(await standingOf(deleted, { ...down, pausedSinceMs: 1 })).toMatchObject({
      retired: [{ why: 'deleted', isRemovable: true }],
      pauses: [],
      replays: [],
    });
  });

  test('is retired if its subscription has another consumer', async () => {
    expect((await standingOf(twoDays, down, { consumer: 'new' })).retired).toMatchObject([
      { consumer: 'crm', why: 'reassigned', isRemovable: true },
    ]);
  });

  test('must not be removed while another subscription uses its consumer', async () => {
    expect((await standingOf(deleted, down, { name: 'crm-2' })).retired).toMatchObject([
      { name: 'crm', isRemovable: false },
    ]);
  });
});

test('a stored replay that lacks hasMessages, and so never ends, is shown for only a day', async () => {
  const replayed = (name: string, agoMs: number, more = {}) => ({
    name,
    consumer: name,
    replay: { fromMs: 0, atMs: nowMs - agoMs, untilMs: nowMs - agoMs, ...more },
  });
  const all = [
    replayed('recent', 60_000),
    replayed('old', 86_400_000),
    replayed('long', 86_400_000, { hasMessages: true }),
  ];
  const { replays } = await readStanding(all.map(registered), async () => undefined, nowMs);
  expect(replays.map(({ subscription }) => subscription)).toEqual(['recent', 'long']);
});
