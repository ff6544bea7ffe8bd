import { describe, expect, test } from 'vitest';
import {
  type BlockedSelection,
  blockCauseOf,
  blockedStreamOf,
  groupBlocked,
} from '../../../src/operator/diagnosis/decide-blocked.ts';
import { listBlocked } from '../../../src/operator/diagnosis/read-blocked.ts';
import {
  type BulkOptions,
  countsBefore,
  createStreamChanges,
  runBulk,
} from '../../../src/operator/streams/bulk.ts';
import type { FifoCommandParts } from '../../../src/operator/streams/context.ts';
import {
  type BulkPlan,
  type BulkVerb,
  planBulk,
} from '../../../src/operator/streams/decide-bulk.ts';
import { type Failure, ToolkitError } from '../../../src/shared/core/errors.ts';
import { type Blocked, cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import type { FifoStore } from '../../../src/shared/fifo/store.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { context, fifoProcesses, numbered } from '../../support/setups/memory-fifo-processes.ts';

const failure: Failure = { name: 'TypeError', code: '', place: 'crm.ts:7', causes: ['ETIMEDOUT'] };
const exhausted: Blocked = { seq: 1, reason: 'attempts', sinceMs: 5, failure };
const counts = (some: object) => ({ ...countsBefore(0), ...some });

describe('the cause of a blocked stream', () => {
  test('has a stable id, and omits the error’s message and stack', () => {
    const detailed = { ...failure, message: 'order 17', stack: 'at order 17' };
    expect(blockCauseOf({ ...exhausted, seq: 9, sinceMs: 6, failure: detailed })).toEqual({
      id: 'cbbdcd5a875f',
      reason: 'attempts-exhausted',
      failure: { ...failure, isTextOmitted: true },
    });
  });

  test.each<Partial<Blocked>>([
    { failure: { ...failure, name: 'Error' } },
    { failure: { ...failure, code: '14' } },
    { failure: { ...failure, place: 'crm.ts:8' } },
    { failure: { ...failure, causes: ['ECONNREFUSED'] } },
    { lane: 'diverted' },
    { isRestore: true },
  ])('differs with %j', (other) => {
    expect(blockCauseOf({ ...exhausted, ...other })?.id).not.toBe(blockCauseOf(exhausted)?.id);
  });
});

describe('a bulk plan', () => {
  const listed = (
    [
      ['c', 'a', {}],
      ['c', 'late', { sinceMs: 9 }],
      ['d', 'other', {}],
      ['c', 'diverted', { lane: 'lane' }],
      ['c', 'restored', { isRestore: true }],
      ['c', 'recreated', { reason: 'epoch', epoch: 200 }],
      ['c', 'following', { reason: 'epoch', epoch: 200, untilMs: 99 }],
    ] as const
  ).flatMap(([of, stream, own]) => blockedStreamOf(of, stream, { ...exhausted, ...own }) ?? []);

  test.each<[BulkVerb, BlockedSelection, string[], number]>([
    ['resume', {}, ['a', 'late', 'other'], 3],
    ['resume', { consumer: 'c', untilMs: 5 }, ['a'], 3],
    ['resume', { cause: blockCauseOf(exhausted)?.id }, ['a', 'late', 'other'], 0],
    ['resume', { cause: 'diverted' }, ['diverted'], 0],
    ['resume', { cause: 'publisher-restored' }, ['restored'], 0],
    ['resume', { cause: 'new-epoch' }, [], 1],
    ['skip', { consumer: 'c' }, ['a', 'late'], 3],
    ['skip', { cause: 'diverted' }, [], 1],
    ['skip', { cause: 'publisher-restored' }, [], 1],
  ])('to %s %j selects %j, and excludes %i groups', (verb, selection, streams, excluded) => {
    const plan = planBulk(verb, listed, selection);
    expect(plan.streams.map(({ stream }) => stream)).toEqual(streams);
    expect(plan.excluded).toHaveLength(excluded);
  });

  test('has groups of one consumer and one cause, the largest first', () => {
    const groups = groupBlocked(listed);
    expect(groups.map(({ count }) => count)).toEqual([2, 1, 1, 1, 1]);
    expect(groups[0]).toMatchObject({ consumer: 'c', oldestAtMs: 5, latestAtMs: 9 });
  });

  test('lists a stream that appears on two pages once, in its latest state', async () => {
    const row = { ...exhausted, consumer: 'c', stream: 's' };
    const streams = await listBlocked({
      blocked: async (_, after) =>
        after === undefined
          ? { rows: [row], isMore: true, next: 'next' }
          : { rows: [{ ...row, sinceMs: 8 }], isMore: false, next: undefined },
      summary: () => ({ reads: 0, nowMs: 0, lacksIndex: false }),
    });
    expect(streams).toMatchObject([{ stream: 's', sinceMs: 8 }]);
  });

  test('of 20,000 streams is read in 8 growing pages', async () => {
    let queries = 0;
    const streams = await listBlocked({
      async blocked(limit, after = '0') {
        queries += 1;
        const [from, to] = [Number(after), Math.min(Number(after) + limit, 20_000)];
        const rows = Array.from({ length: to - from }, (_, n) => `s${from + n}`).map((stream) => ({
          ...exhausted,
          consumer: 'c',
          stream,
        }));
        return { rows, isMore: to < 20_000, next: to < 20_000 ? String(to) : undefined };
      },
      summary: () => ({ reads: 0, nowMs: 0, lacksIndex: false }),
    });
    expect([streams.length, queries]).toEqual([20_000, 8]);
  });

  test('fails instead of being empty if the index is missing', async () => {
    await expect(
      listBlocked({
        blocked: async () => ({ rows: [], isMore: false, next: undefined }),
        summary: () => ({ reads: 0, nowMs: 0, lacksIndex: true }),
      }),
    ).rejects.toThrow('index');
  });
});

/**
 * Sets up `count` streams of three messages, each blocked at its first message. The handler throws
 * for the sequence numbers in `failing`.
 */
async function outage(count: number, failing = new Set([1])) {
  const { system, store, records, deadLetters, process, commands } = fifoProcesses('park');
  const handled: string[] = [];
  const fifo = process({ options: { maxAttempts: 1 } })(async ({ attributes }) => {
    if (failing.has(Number(attributes['ptk-seq']))) throw new Error('down');
    handled.push(attributes['ptk-key'] ?? '');
  });
  for (let n = 0; n < count; n++)
    for (const seq of [1, 2, 3])
      await fifo(numbered(seq, { 'ptk-stream': `s${n}`, 'ptk-key': `s${n}/${seq}` }), context());
  const plan = async (verb: BulkVerb) => {
    await system.time.advance(1);
    const found = await store.blockedStreams('c');
    const listed = found.flatMap(
      ({ stream, cursor }) => blockedStreamOf('c', stream, cursor.record.blocked) ?? [],
    );
    return planBulk(verb, listed, {});
  };
  const run = async (planned: BulkPlan, how?: BulkOptions, own?: Partial<FifoCommandParts>) => {
    const parts = { consumer: 'c', store, system, log: silentLog, deadLetters, ...own };
    let isDone = false;
    const changesOf = () => createStreamChanges(parts);
    const running = runBulk({ clock: system.clock, changesOf }, planned, how).finally(() => {
      isDone = true;
    });
    while (!isDone) await system.time.advance(250);
    return running;
  };
  const hold = async (stream: string, leaseMs: number) => {
    const { record, version } = (await records.get(`c~${stream}`)) ?? expect.unreachable();
    await records.put(`c~${stream}`, { ...record, runId: 'other', leaseMs }, version, 'forever');
  };
  const sweep = () => fifo.sweep();
  const letters = () => deadLetters.kept.map(({ message }) => message.attributes['ptk-key']);
  return { store, failing, handled, plan, run, hold, sweep, commands, letters, fifo };
}

describe('a bulk run', () => {
  test('makes the resumed streams due, and a repeat changes nothing', async () => {
    const { failing, handled, plan, run, sweep } = await outage(2);
    failing.clear();
    const planned = await plan('resume');
    expect(await run(planned, { dryRun: true })).toEqual(counts({ changed: 2 }));
    expect(await run(planned)).toEqual(counts({ changed: 2 }));
    expect(await run(planned)).toEqual(counts({ moved: 2 }));
    await sweep();
    expect(handled.filter((key) => key.startsWith('s1'))).toEqual(['s1/1', 's1/2', 's1/3']);
    expect(handled).toHaveLength(6);
  });

  test('visits a stream once, although it blocks again at once', async () => {
    const { plan, run, fifo } = await outage(2);
    expect(await run(await plan('resume'), {}, { sweep: fifo.sweep })).toEqual(
      counts({ changed: 2 }),
    );
    expect((await plan('resume')).streams).toHaveLength(2);
  });

  test('skips one message per stream, even if the same plan runs twice concurrently', async () => {
    const { handled, plan, run, sweep, letters } = await outage(3);
    const planned = await plan('skip');
    const [one, other] = await Promise.all([run(planned), run(planned)]);
    expect([one.changed + other.changed, one.moved + other.moved]).toEqual([3, 3]);
    await sweep();
    expect([letters().sort(), handled.length]).toEqual([['s0/1', 's1/1', 's2/1'], 6]);
  });

  test('does not skip a message that was resumed, or blocked anew, since the listing', async () => {
    const { plan, run, commands, letters, fifo } = await outage(2);
    const planned = await plan('skip');
    await commands().resume('s0');
    await commands({ sweep: fifo.sweep }).resume('s1');
    expect([await run(planned), letters()]).toEqual([counts({ moved: 2 }), []]);
  });

  test('does not skip a message that is resumed between its check and its claim', async () => {
    const { store, plan, run, commands, letters } = await outage(1);
    const get: FifoStore['get'] = async (key) => {
      const checked = await store.get(key);
      await commands().resume('s0');
      return checked;
    };
    expect(await run(await plan('skip'), {}, { store: { ...store, get } })).toEqual(
      counts({ moved: 1 }),
    );
    expect(letters()).toEqual([]);
  });

  test('skips directly after a skip only with force, or after a resume', async () => {
    const { plan, run, sweep, letters } = await outage(1, new Set([1, 2, 3]));
    const step = async (verb: BulkVerb, how?: BulkOptions) =>
      run(await plan(verb), how).finally(sweep);
    await step('skip');
    expect(await step('skip')).toEqual(counts({ afterSkip: 1 }));
    expect(await step('skip', { force: true })).toEqual(counts({ changed: 1 }));
    await step('resume');
    expect(await step('skip')).toEqual(counts({ changed: 1 }));
    expect(letters()).toEqual(['s0/1', 's0/2', 's0/3']);
  });

  test('skips in a stream that a replay is rewinding only with force, as does a single skip', async () => {
    const { store, plan, run, commands, letters } = await outage(2);
    for (const key of ['s0', 's1'].map((stream) => cursorKeyOf('c', stream))) {
      const { record, version } = (await store.get(key)) ?? expect.unreachable();
      const replay = { atMs: 1, last: 0, isFinal: false };
      const rewind = { epoch: record.epoch, round: 0, last: 2, skipped: [] };
      await store.put(key, { ...record, rev: record.rev + 1, replay, rewind }, version, 'forever');
    }
    expect(await commands().skip('s0', 1)).toMatchObject({
      reason: expect.stringContaining('replay is still rewinding'),
    });
    expect(await run(await plan('skip'))).toEqual(counts({ held: 2 }));
    expect(letters()).toEqual([]);
    await commands().skip('s0', 1, { force: true });
    expect(await run(await plan('skip'), { force: true })).toEqual(counts({ changed: 1 }));
    expect(letters()).toEqual(['s0/1', 's1/1']);
  });

  test('waits out the lease of a killed command, and never takes a longer one', async () => {
    const { plan, run, hold } = await outage(2);
    await Promise.all([hold('s0', 10_000), hold('s1', 600_000)]);
    expect(await run(await plan('skip'), { force: true })).toEqual(counts({ changed: 1, held: 1 }));
  });

  const unavailable = (store: FifoStore, isDown: (key: string) => boolean) => ({
    store: {
      ...store,
      get: (key: string) =>
        isDown(key)
          ? Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'down'))
          : store.get(key),
    },
  });

  test('continues after a stream fails, and reports it', async () => {
    const { store, plan, run } = await outage(40);
    const failed: string[] = [];
    const onResult: BulkOptions['onResult'] = ({ stream }, { kind }) =>
      void (kind === 'failed' && failed.push(stream));
    const parts = unavailable(store, (key) => key === 'c~s0');
    expect(await run(await plan('resume'), { onResult }, parts)).toEqual(
      counts({ changed: 39, failed: 1 }),
    );
    expect(failed).toEqual(['s0']);
  });

  test('ends early if the store fails for every stream', async () => {
    const { store, plan, run } = await outage(1);
    const planned = await plan('resume');
    const streams = Array.from({ length: 500 }, () => planned.streams).flat();
    const { failed, pending } = await run(
      { ...planned, streams },
      {},
      unavailable(store, () => true),
    );
    expect([failed + pending, pending > 300]).toEqual([500, true]);
  });

  test('that is interrupted leaves the remaining streams to the next run', async () => {
    const { plan, run } = await outage(80);
    const stop = new AbortController();
    const how = { signal: stop.signal, onResult: () => stop.abort() };
    const { changed, pending } = await run(await plan('resume'), how);
    expect([changed + pending, pending > 0]).toEqual([80, true]);
    expect(await run(await plan('resume'))).toEqual(counts({ changed: pending }));
  });
});
