import { describe, expect, onTestFinished, test } from 'vitest';
import { findGroup, readDeadLetterGroups } from '../../../src/operator/dead-letters/groups.ts';
import { importDeadLetters } from '../../../src/operator/dead-letters/import.ts';
import { deadLetterCommandsOf } from '../../../src/operator/dead-letters/runtime-commands.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { deadLetterPartsOf } from '../../../src/runtime/context/dead-letters.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { recordsRead } from '../../../src/shared/backends/records-read.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { DeadLetterFilter } from '../../../src/shared/failures/dead-letters/filter.ts';
import { shortIdOf } from '../../../src/shared/failures/dead-letters/group-key.ts';
import type { DeadLetterRecord } from '../../../src/shared/failures/dead-letters/store.ts';
import type { DeadLetterSubscription } from '../../../src/shared/failures/redrive/subscription.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { givenUp } from '../../support/data/given-up-messages.ts';
import { secret } from '../../support/data/secret.ts';
import { deadLetterRecordOf } from '../../support/databases/contracts/dead-letter-store.ts';
import { databaseOptions } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { commandOutput } from '../../support/processes/command.ts';
import { connections } from '../../support/setups/connected.ts';
import { listedLetters } from '../support/listed-dead-letters.ts';
import { memoryLetters } from '../support/memory-dead-letters.ts';

const { connectedAnew, environment } = connections({ strict: true });
const idOf = (number: number) => String(number).padStart(32, '0');

/** Opens an empty store in the way that the `redrive` command does. */
async function opened() {
  const ptk = await connectedAnew();
  await ptk.deadLetters.count();
  const { database } = databaseOptions(ptk.projectId);
  const runtime = openRuntime(configOf('redrive', environment(), { database }), {
    log: silentLog,
    database,
  });
  onTestFinished(runtime.close);
  const store = await runtime.store();
  let ids = 0;
  const add = (more: Partial<DeadLetterRecord>) =>
    store.deadLetters.put(idOf(++ids), deadLetterRecordOf(more), 'absent', 3_600_000);
  return { ptk, runtime, store, add };
}

const failure = (name: string, code = '') => ({ failure: { name, code, place: '' } });

describe('groups', () => {
  test('a dead letter is found by its id, and as the latest of its group', async () => {
    const { store, add } = await opened();
    await add(failure('TypeError'));
    await add(failure('RangeError'));
    const queries = store.inspect.begin();
    const { subscription, consumer, reason } = deadLetterRecordOf({});
    const group = { subscription, consumer, reason, errorName: 'RangeError', errorCode: '' };
    expect(await queries.deadLetter(idOf(1))).toMatchObject(failure('TypeError'));
    expect(await queries.deadLetter(idOf(3))).toBeUndefined();
    expect(await queries.latestOfDeadLetterGroup(group)).toMatchObject({ id: idOf(2) });
  });

  test('a long scan reads each dead letter once, and reports the reads for a progress line', async () => {
    const { ptk, store, add } = await opened();
    await add(failure('TypeError'));
    await storedIn(ptk, 'dead-letters').copyTo(
      Array.from({ length: 2_499 }, (_, n) => idOf(100 + n)),
    );
    let reported = 0;
    const count = (read: unknown) => {
      reported += Number(read);
    };
    recordsRead.subscribe(count);
    onTestFinished(() => void recordsRead.unsubscribe(count));
    const found = await readDeadLetterGroups({ store }, { reads: 5_000 });
    expect(found.groups).toMatchObject([{ cause: expect.any(String), count: { count: 2_500 } }]);
    expect(found.reads).toBeLessThan(2_600);
    expect(reported).toBeGreaterThanOrEqual(2_500);
  });

  test('a rare group is found beside a large one, and their size does not add reads', async () => {
    const { ptk, store, add } = await opened();
    await add(failure('TypeError'));
    await storedIn(ptk, 'dead-letters').copyTo(
      Array.from({ length: 1_199 }, (_, n) => idOf(100 + n)),
    );
    await add({
      failure: { name: 'TypeError', code: 'E1', place: 'a.ts:1', message: `card ${secret}` },
    });
    await add({ reason: 'conflict' });
    await add({ state: 'retrying' });
    await add({ state: 'closed' });
    const found = await readDeadLetterGroups({ store });
    expect(found).toMatchObject({
      total: { count: 1_202, isMore: false },
      retrying: { count: 1 },
      isMore: false,
      lacksIndex: false,
    });
    expect(
      found.groups.map(({ reason, errorName, errorCode, count }) => [
        reason,
        errorName,
        errorCode,
        count.count,
      ]),
    ).toEqual([
      ['attempts', 'TypeError', '', 1_200],
      ['attempts', 'TypeError', 'E1', 1],
      ['conflict', '', '', 1],
    ]);
    expect(found.reads).toBeLessThan(25);
    expect(JSON.stringify(found)).not.toContain(secret);
  });

  test('never mix causes, and the id of version 0.3.0 still selects all of them', async () => {
    const { runtime, store, add } = await opened();
    const error = { name: 'Error', code: '', place: 'a.ts:1' };
    for (const detail of ['3 attempts failed', '4 attempts failed'])
      await add({ detail, failure: { ...error, causes: ['ECONNREFUSED'] } });
    await add({ failure: { ...error, causes: ['23505'] } });
    await add({ failure: { ...error, causes: ['23505'], place: 'b.ts:2' } });
    for (const detail of ['no customer', 'no card']) await add({ reason: 'refused', detail });
    const { groups } = await readDeadLetterGroups({ store });
    expect(groups.map(({ count }) => count.count)).toEqual([2, 1, 1, 1, 1]);

    const commands = await deadLetterCommandsOf(runtime, runtime.subscriptions)();
    const discard = async (id: string) => {
      const of = await findGroup(store.inspect.begin(), id);
      return of ? commands.work('discard', { of }) : 0;
    };
    const [outage = ''] = groups.map(shortIdOf);
    expect([await discard(outage), await discard(outage)]).toEqual([2, 0]);
    const { subscription, consumer } = deadLetterRecordOf({});
    const released = hash(JSON.stringify([subscription, consumer, 'attempts', 'Error', '']));
    expect(await discard(released.slice(0, 12))).toBe(2);
    expect(await store.deadLetters.count({ state: 'dead' })).toBe(2);
  });

  test('that are too large or too varied to split name no cause', async () => {
    const { store, add } = await opened();
    for (const detail of ['a', 'b', 'c']) await add({ reason: 'refused', detail });
    for (const [options, causeCount] of [
      [{ reads: 0 }, undefined],
      [{ mostCauses: 2 }, 3],
    ] as const) {
      const { groups } = await readDeadLetterGroups({ store }, options);
      expect(groups.map((group) => [group.count.count, group.cause, group.causeCount])).toEqual([
        [3, undefined, causeCount],
      ]);
    }
  });

  test('are paged, and filtered by subscription before the page limit applies', async () => {
    const { store, add } = await opened();
    for (const subscription of ['a', 'b'])
      for (const code of ['1', '2', '3']) await add({ subscription, ...failure('Error', code) });
    const first = await readDeadLetterGroups({ store }, { mostGroups: 4 });
    const second = await readDeadLetterGroups({ store }, { mostGroups: 4, after: first.next });
    expect([
      first.isMore,
      second.isMore,
      new Set([...first.groups, ...second.groups].map(({ id }) => id)).size,
    ]).toEqual([true, false, 6]);
    for (const subscription of ['a', 'b']) {
      const own = await readDeadLetterGroups({ store }, { mostGroups: 3, subscription });
      expect([
        own.total.count,
        own.isMore,
        own.groups.map((group) => group.subscription).join(''),
      ]).toEqual([3, false, subscription.repeat(3)]);
    }
  });
});

describe('a filter on the error of an HTTP sink', () => {
  const sink = (code: string) => failure('SinkError', code);
  const letters: Record<string, Partial<DeadLetterRecord>> = {
    outage: sink('HTTP_503'),
    unreachable: sink('ECONNREFUSED'),
    retryAfter: sink('HTTP_400'),
    duplicateOfThrottled: { ...sink('HTTP_429'), reason: 'refused' },
    invalid: { ...sink('HTTP_422'), reason: 'refused' },
    earlierOutage: failure('ToolkitError', 'SERVICE_UNAVAILABLE'),
    earlierInvalid: { ...failure('ToolkitError', 'REFUSED'), reason: 'refused' },
    ownClass: {
      failure: { name: 'SinkError', code: 'HTTP_422', place: 'sink.js:1' },
      reason: 'refused',
    },
    ownCode: failure('BankError', 'REFUSED'),
    withoutError: { reason: 'refused' },
  };
  const unavailable = ['outage', 'unreachable', 'retryAfter', 'duplicateOfThrottled'];

  async function withLetters() {
    const { ptk, add } = await opened();
    const message = { messageId: '1', source: '', publishTimeMs: 0, orderingKey: '' };
    const stored = { ...message, attributes: '{}', data: Buffer.from('x'), payload: null };
    for (const [key, letter] of Object.entries(letters))
      await add({ key, message: stored, ...letter });
    const keysOf = async (filter: DeadLetterFilter) => {
      const keys = [];
      for await (const { key } of ptk.deadLetters.list(filter)) keys.push(key);
      return keys.sort();
    };
    return { ptk, keysOf };
  }

  const command = async (line: string) =>
    (await commandOutput(`dead-letters ${line} --json`.split(' '), environment())).map((text) =>
      JSON.parse(text),
    );

  test('matches only the stored class and code', async () => {
    const { ptk, keysOf } = await withLetters();
    const cases: [DeadLetterFilter, string[]][] = [
      [{ errorCode: 'SERVICE_UNAVAILABLE' }, ['earlierOutage']],
      [{ errorCode: 'REFUSED' }, ['earlierInvalid', 'ownCode']],
      [{ errorName: 'ToolkitError', errorCode: 'REFUSED' }, ['earlierInvalid']],
      [{ errorName: 'ToolkitError' }, ['earlierOutage', 'earlierInvalid']],
      [{ errorCode: 'HTTP_503' }, ['outage']],
      [{ errorName: 'SinkError' }, [...unavailable, 'invalid', 'ownClass']],
      [{ errorName: 'SinkError', errorCode: 'REFUSED' }, []],
      [{ errorName: 'ToolkitError', errorCode: 'HTTP_503' }, []],
      [{ errorCode: 'REFUSED', consumer: 'other' }, []],
      [{ errorCode: 'REFUSED', reason: 'attempts' }, ['ownCode']],
      [{ errorCode: 'HTTP_503', id: idOf(1) }, ['outage']],
      [{ errorCode: 'SERVICE_UNAVAILABLE', id: idOf(1) }, []],
      [{ errorCode: 'REFUSED', id: idOf(1) }, []],
    ];
    for (const [filter, keys] of cases)
      expect
        .soft([await keysOf(filter), await ptk.deadLetters.count(filter)], JSON.stringify(filter))
        .toEqual([keys.sort(), keys.length]);
  });

  test('lists, previews and discards the same dead letters in the CLI', async () => {
    const { keysOf } = await withLetters();
    const filter = '--error SinkError --code HTTP_422';
    const invalid = { deadLetter: { key: 'invalid' } };
    expect(await command(`list ${filter} --limit 1`)).toMatchObject([
      invalid,
      { deadLetters: { listed: 1, isMore: true } },
    ]);
    expect(await command(`list ${filter} --limit 2`)).toMatchObject([
      invalid,
      { deadLetter: { key: 'ownClass' } },
      { deadLetters: { listed: 2, isMore: false } },
    ]);
    expect(await command(`discard ${filter} --limit 1 --yes`)).toMatchObject([
      { deadLetters: { selected: 1, discarded: 1 } },
    ]);
    expect(await keysOf({})).toEqual(
      Object.keys(letters)
        .filter((key) => key !== 'invalid')
        .sort(),
    );
    expect(await command('retry --code SERVICE_UNAVAILABLE --dry-run')).toMatchObject([
      { deadLetters: { selected: 1 } },
    ]);
  });

  test('does not widen a group of the earlier values', async () => {
    await withLetters();
    const { subscription, consumer, reason } = deadLetterRecordOf({});
    const error = { errorName: 'ToolkitError', errorCode: 'SERVICE_UNAVAILABLE' };
    const id = shortIdOf({ subscription, consumer, reason, ...error });
    expect(await command(`discard --group ${id} --yes`)).toMatchObject([
      { deadLetters: { selected: 1, discarded: 1 } },
    ]);
  });
});

describe('an import', () => {
  const request = {
    topic: 'projects/p/topics/dead',
    isDeadLetterTopic: true,
    consumerOf: () => '',
    keepMs: 3_600_000,
  };

  async function withLetters() {
    const { ptk, runtime } = await opened();
    const letters = memoryLetters();
    await letters.topic.publish('dead', [
      givenUp('a', { 'ptk-key': 'a' }),
      givenUp('b', { 'ptk-key': 'b' }),
    ]);
    const parts = await deadLetterPartsOf(runtime);
    const { relayLeases: marks } = await runtime.store();
    const run = (more: Partial<DeadLetterSubscription> = {}, store = parts.store) =>
      importDeadLetters(
        { ...parts, store },
        { ...request, marks, deadLetters: { ...letters, ...more } },
      );
    return { ptk, letters, parts, run };
  }

  test('acks nothing that it could not store', async () => {
    const { letters, parts, run } = await withLetters();
    const refusing = {
      ...parts.store,
      put: () => Promise.reject(new ToolkitError('REFUSED', 'no')),
    };
    await expect(run({}, refusing)).rejects.toThrow('no');
    expect([letters.kept().length, letters.released()]).toEqual([2, 2]);
  });

  test('whose ack was lost stores nothing twice, and brings back nothing that was discarded meanwhile', async () => {
    const { ptk, letters, run } = await withLetters();
    await expect(run({ ack: () => Promise.reject(new Error('killed')) })).rejects.toThrow('killed');
    expect(await ptk.deadLetters.discard({ key: 'a', reason: 'deliveries' })).toBe(1);
    expect(await run()).toMatchObject({ imported: 0, known: 2, left: 0 });
    const listed = await listedLetters(ptk);
    expect(
      listed.map(({ key, subscription, attempts, message }) => [
        key,
        subscription,
        attempts,
        message.text(),
      ]),
    ).toEqual([['b', 'test', 5, 'b']]);
    expect([
      letters.kept(),
      Object.keys(listed[0]?.message.attributes ?? {}).filter((name) => name.startsWith('Cloud')),
    ]).toEqual([[], []]);
  });
});
