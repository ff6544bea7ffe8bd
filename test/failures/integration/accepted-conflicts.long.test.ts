import { describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { createVersioned } from '../../../src/documents/versioned.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { dataFingerprintOf } from '../../../src/shared/core/message.ts';
import { dedupIdOf } from '../../../src/shared/dedup/run.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryVersionedDocuments } from '../../../src/testing/memory-documents.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { shortenWaitForSeek } from '../../support/time/short-seek-wait.ts';
import { acceptNew } from '../support/redrive-command.ts';

const dayMs = 86_400_000;
// On Postgres, commands follow the real clock, which must be ahead by less than a key's TTL.
const time = manualTime(Date.now() - dayMs);
const { connectedAnew, environment } = connections({ time });
const ownKey = expect.stringMatching(/^k~[\da-f]{16}$/);
const idOfKey = dedupIdOf({ consumer: 'billing', key: 'k' });
const fingerprintOf = (text: string) => dataFingerprintOf({ data: Buffer.from(text) });

/** The message `first` is handled under the key `k`, and `second` is a conflict. */
async function afterConflict(options: object = {}) {
  const ptk = await connectedAnew();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'billing', { retainAckedMessages: true });
  const runs: [text: string, key: string, idempotencyKey: string | undefined][] = [];
  const failing = new Set<string>();
  await ptk.subscribe(
    'billing',
    (message, { idempotencyKey }) => {
      if (failing.has(message.text())) throw new Error('card 4242 is down');
      if (message.text().startsWith('reason ')) return deadLetter(message.text().slice(7));
      return void runs.push([message.text(), message.key, idempotencyKey]);
    },
    { retry: { attempts: 1 }, ...options },
  );
  const wait = async (ms = 1_000) => {
    await ptk.settled();
    await time.advance(ms);
    await ptk.settled();
  };
  const publish = async (text: string, more: object = {}) => {
    await ptk.publish('orders', { key: 'k', text, ...more });
    await wait();
  };
  const retry = async (filter: Parameters<typeof ptk.deadLetters.retry>[0]) => {
    const count = await ptk.deadLetters.retry(filter);
    await wait();
    return count;
  };
  const letters = async () =>
    (await Array.fromAsync(ptk.deadLetters.list()))
      .map(({ key, reason, message }) => `${key} ${reason} ${message.text()}`)
      .sort();
  for (const text of ['first', 'second']) await publish(text);
  expect(await letters()).toEqual(['k conflict second']);
  const texts = () => runs.map(([text]) => text);
  return { ptk, runs, texts, failing, wait, publish, retry, letters };
}

describe.each([{}, { transaction: true }])('an accepted conflict with %j', (options) => {
  test('runs although another message of its key arrives first, which does not run', async () => {
    const { ptk, texts, wait, publish, letters } = await afterConflict(options);
    await ptk.subscriptions.pause('billing');
    await time.advance(15_000);
    await publish('third');
    await acceptNew(environment(), 'dead-letters', '--limit', '1', '--topic', 'orders');
    await ptk.subscriptions.resume('billing');
    await wait(120_000);
    expect([texts(), await letters()]).toEqual([['first', 'second'], ['k conflict third']]);
  });

  test('leaves the record of its key, and duplicates of all handled messages are dropped', async () => {
    const { ptk, runs, publish, retry, letters } = await afterConflict(options);
    const ofKey = async () =>
      (await storedIn(ptk, 'dedup').records()).find(({ id }) => id === idOfKey);
    const before = await ofKey();
    await publish('third');
    expect(await retry({ reason: 'conflict' })).toBe(2);
    for (const text of ['first', 'second', 'third']) {
      await publish(text);
      await publish(text, { stream: text });
    }
    expect(runs.toSorted()).toEqual([
      ['first', 'k', 'k'],
      ['second', 'k', ownKey],
      ['third', 'k', ownKey],
    ]);
    expect(new Set(runs.map(([, , key]) => key)).size).toBe(3);
    expect([await letters(), await ofKey()]).toEqual([[], before]);
    expect(before).toMatchObject({ state: 'done' });
  });

  test('that fails stays a dead letter of its key, and runs at its next retry', async () => {
    const { runs, failing, retry, letters } = await afterConflict(options);
    failing.add('second');
    await retry({ reason: 'conflict' });
    expect(await letters()).toEqual(['k attempts second']);
    failing.clear();
    await retry({});
    expect([runs.slice(1), await letters()]).toEqual([[['second', 'k', ownKey]], []]);
  });
});

test('a redriven conflict that fails is given up in its own record', async () => {
  const { ptk, failing, wait, letters } = await afterConflict();
  failing.add('second');
  await acceptNew(environment(), 'dead-letters', '--limit', '1', '--topic', 'orders');
  await wait();
  const own = (await storedIn(ptk, 'dedup').records()).find(({ id }) => id !== idOfKey);
  expect([own?.givenUp, await letters()]).toEqual([true, ['k attempts second']]);
});

test('a redriven conflict closes the dead letter that its duplicate has stored again', async () => {
  const { ptk, texts, wait, letters } = await afterConflict();
  const storeAgain = await storedIn(ptk, 'dead-letters').snapshot();
  await ptk.subscriptions.pause('billing');
  await time.advance(15_000);
  await acceptNew(environment(), 'dead-letters', '--limit', '1', '--topic', 'orders');
  await storeAgain();
  await ptk.subscriptions.resume('billing');
  await wait(120_000);
  expect([texts(), await letters()]).toEqual([['first', 'second'], []]);
});

test('a new publish runs after the discard of an accepted conflict that has failed', async () => {
  const { ptk, texts, failing, publish, retry, letters } = await afterConflict();
  failing.add('second');
  await retry({ reason: 'conflict' });
  failing.clear();
  await ptk.deadLetters.discard({ key: 'k' });
  await publish('second');
  expect([texts(), await letters()]).toEqual([['first', 'second'], []]);
});

test('the retry of an event that was too old for its document applies it', async () => {
  const { ptk, wait, retry } = await afterConflict();
  const applied: string[] = [];
  const apply = createVersioned({
    consumer: 'ledger',
    documents: memoryVersionedDocuments(),
    documentOf: () => 'account',
    system: manualSystem(),
    log: silentLog,
    options: { maxEvents: 1 },
  })(({ data }) => ({ count: applied.push(Buffer.from(data).toString()) }));
  await ptk.subscribe('ledger', apply, { topic: 'events' });
  for (const [text, ageMs] of [
    ['a', 0],
    ['b', 0],
    ['late', dayMs],
  ] as const) {
    const attributes = { 'ptk-origin-time': new Date(time.nowMs() - ageMs).toISOString() };
    await ptk.pubsub.topic('events').publishMessage({ data: Buffer.from(text), attributes });
    await wait();
  }
  expect([await retry({ reason: 'tooOld' }), applied]).toEqual([1, ['a', 'b', 'late']]);
});

test('a replay runs an accepted conflict and the first message of its key, once each', async () => {
  const from = time.nowMs();
  const { ptk, texts, wait, retry, letters } = await afterConflict();
  shortenWaitForSeek();
  await retry({ reason: 'conflict' });
  await wait(120_000);
  await ptk.subscriptions.replay('billing', { from });
  await wait();
  expect([texts().slice(2).sort(), await letters()]).toEqual([['first', 'second'], []]);
});

test('erasing a key removes the error details of its accepted conflict', async () => {
  const { ptk, failing, retry } = await afterConflict({ errorDetails: true });
  const stored = async () => JSON.stringify(await storedIn(ptk, 'dedup').records());
  failing.add('second');
  await retry({ reason: 'conflict' });
  expect(await stored()).toContain('4242 is down');
  await runCli(['erase', '--key', 'k', '--yes'], environment(), () => {});
  expect(await stored()).not.toContain('4242 is down');
});

test('an approval that is stored in the record of the key runs only its message, once', async () => {
  const { ptk, runs, publish, retry, letters } = await afterConflict();
  const approval = { fingerprint: fingerprintOf('second'), supersedes: fingerprintOf('first') };
  await storedIn(ptk, 'dedup').update({ ...approval, state: 'failed', attempts: 0 }, idOfKey);
  for (const text of ['first', 'third']) await publish(text);
  expect(await letters()).toEqual(['k conflict second', 'k conflict third']);
  for await (const { id, message } of ptk.deadLetters.list())
    if (message.text() === 'second') await retry(id);
  await publish('second');
  expect([runs.slice(1), await letters()]).toEqual([
    [['second', 'k', ownKey]],
    ['k conflict third'],
  ]);
});

describe('a retry that names no reason', () => {
  const withOthers = async () => {
    const all = await afterConflict();
    for (const key of ['abandoned', 'tooOld']) await all.publish(`reason ${key}`, { key });
    all.failing.add('other');
    await all.publish('other', { key: 'other' });
    all.failing.clear();
    return all;
  };

  test('leaves the dead letters whose retry can repeat an effect', async () => {
    const { texts, retry } = await withOthers();
    expect([await retry({ key: 'k' }), await retry({ consumer: 'billing' })]).toEqual([0, 1]);
    expect([await retry({}), texts()]).toEqual([0, ['first', 'other']]);
  });

  test('says on the command line how many it leaves, and they do not use up its limit', async () => {
    await withOthers();
    const retryAll = async (...flags: string[]) => {
      const lines: string[] = [];
      const print = (line: string) => void lines.push(line);
      await runCli(['dead-letters', 'retry', '--all', ...flags], environment(), print);
      return lines.join('\n');
    };
    expect(await retryAll('--dry-run')).toContain('4 dead letters selected. 3 would be left');
    expect(await retryAll('--limit', '1')).toContain('Requested the retry of 1 dead letter');
    const output = await retryAll();
    expect(output).toContain('or by the reason conflict');
    expect(output).toContain('Left 3 dead letters.');
  });
});

test('a duplicate of an accepted conflict is dropped after the first TTL of its key', async () => {
  const { texts, wait, publish, retry, letters } = await afterConflict();
  await wait(7 * dayMs);
  await retry({ reason: 'conflict' });
  await wait(2 * dayMs);
  await publish('second');
  expect([texts(), await letters()]).toEqual([['first', 'second'], []]);
});
