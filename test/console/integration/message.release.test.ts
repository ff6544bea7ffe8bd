import { createClient } from 'redis';
import { describe, expect, inject, onTestFinished, test } from 'vitest';
import { readMessage } from '../../../src/operator/diagnosis/read-message.ts';
import { readStream } from '../../../src/operator/diagnosis/read-stream.ts';
import { readBody } from '../../../src/operator/reports/body.ts';
import { readDelay } from '../../../src/operator/reports/delayed.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { hash } from '../../../src/shared/core/message.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { secret } from '../../support/data/secret.ts';
import { newKeyPrefix } from '../../support/data/unique-names.ts';
import { deadLetterRecordOf } from '../../support/databases/contracts/dead-letter-store.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import {
  consoleWorlds,
  minute,
  redisSources,
  shippedIndexes,
} from '../../support/setups/emulator-console.ts';
import { draft } from '../../support/setups/emulator-sequencing.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { open, time, emulator } = await consoleWorlds();
const second = 1_000;
const failing = () =>
  Promise.reject(Object.assign(new TypeError(`card ${secret} refused`), { code: 'CARD_REFUSED' }));

/** Opens a test setup, and publishes a message with each key to stream `s`. */
async function published(...keys: readonly string[]) {
  const world = open();
  const { publish, flush } = world.sequencer();
  for (const key of keys) await publish(draft(key));
  await flush();
  return world;
}

describe('the history of a message', () => {
  test('an early message is shown as parked, and once done has its four steps in order', async () => {
    const { sequencer, consumer, read } = open();
    const { publish, flush } = sequencer();
    const startMs = time.nowMs();
    for (const key of ['a', 'b', 'c']) {
      await publish(draft(key));
      await flush();
      await time.advance(second);
    }
    const { deliver } = consumer('billing');
    await deliver('a', 'c');
    const early = await read(readMessage, 'c');
    expect(early.lives).toMatchObject([
      {
        consumer: 'billing',
        place: { stream: 's', sequence: 3 },
        topic: 't',
        messageId: 'm3',
        diagnosis: { cause: 'parked', behind: { cause: 'undelivered', sequence: 2 } },
      },
    ]);
    expect(early.lives[0]?.steps.map(({ what }) => what)).toEqual([
      'numbered',
      'published',
      'parked',
    ]);

    await time.advance(second);
    await deliver('b');
    const { lives, reads } = await read(readMessage, 'c');
    expect(lives).toMatchObject([{ consumer: 'billing', diagnosis: { cause: 'done' } }]);
    expect(lives[0]?.steps).toEqual([
      { what: 'numbered', atMs: startMs + 2 * second },
      { what: 'published', atMs: startMs + 2 * second },
      { what: 'running', atMs: startMs + 4 * second },
      { what: 'done', atMs: startMs + 4 * second },
    ]);
    expect(reads).toBeLessThanOrEqual(14);
  });

  test('each consumer of the stream has its own status', async () => {
    const { consumer, read } = await published('a', 'b');
    await consumer('billing').deliver('a', 'b');
    await consumer('shipping').deliver('a');
    const { lives } = await read(readMessage, 'b');
    expect(lives.map(({ consumer, diagnosis }) => [consumer, diagnosis.cause])).toEqual([
      ['billing', 'done'],
      ['shipping', 'undelivered'],
    ]);
  });

  test('a message that waits for the relay is shown as unpublished', async () => {
    const { sequencer, publisher, read } = open();
    publisher.refusal = () => new ToolkitError('SERVICE_UNAVAILABLE', 'down');
    await sequencer().publish(draft('a'));
    const { lives } = await read(readMessage, 'a');
    expect(lives).toMatchObject([
      {
        consumer: undefined,
        diagnosis: { cause: 'unpublished', dueAtMs: time.nowMs() + 30 * second },
        body: expect.stringContaining('ptk-outbox/'),
      },
    ]);
  });

  test('a failed message shows the error’s class and code, but not its text', async () => {
    const { consumer, read } = await published('a');
    await consumer('billing', failing).deliver('a');
    const answer = await read(readMessage, 'a');
    const failure = { name: 'TypeError', code: 'CARD_REFUSED' };
    expect(answer.lives).toMatchObject([
      { diagnosis: { cause: 'handler-failed', attempts: 1, failure } },
    ]);
    expect(answer.lives[0]?.steps.map(({ what }) => what)).toEqual([
      'numbered',
      'published',
      'running',
      'failed',
    ]);
    expect(JSON.stringify(answer)).not.toContain(secret);
  });

  test('a message that blocks its stream is distinguished from a dead letter', async () => {
    const { consumer, read, deadLetters } = await published('a', 'b');
    await consumer('billing', failing, { options: { maxAttempts: 1 } }).deliver('a');
    await consumer('shipping', failing, {
      options: { maxAttempts: 1 },
      onPoison: 'deadLetter',
    }).deliver('a', 'b');
    const { lives } = await read(readMessage, 'a');
    const failure = { name: 'TypeError', code: 'CARD_REFUSED' };
    expect(lives.map(({ consumer, diagnosis }) => [consumer, diagnosis])).toMatchObject([
      ['billing', { cause: 'attempts-exhausted', attempts: 1, failure }],
      ['shipping', { cause: 'dead-letter', attempts: 1, failure }],
    ]);
    expect(deadLetters.kept).toHaveLength(2);
  });

  test('a message that an operator skipped is shown as skipped', async () => {
    const { consumer, commands, read } = await published('a', 'b');
    await consumer('billing').deliver('b');
    await commands('billing').reset('s', {
      epoch: (await read(readMessage, 'a')).lives[0]?.place?.epoch ?? 0,
      to: 1,
    });
    await commands('billing').replay('s', 1);
    await commands('billing').skip('s', 1);
    expect((await read(readMessage, 'a')).lives).toMatchObject([
      { consumer: 'billing', diagnosis: { cause: 'skipped' } },
    ]);
  });

  test('a replayed message is not shown as done until it has run again', async () => {
    const { consumer, commands, read } = await published('a');
    const life = async () => (await read(readMessage, 'a')).lives[0];
    await consumer('billing').deliver('a');
    await commands('billing').replay('s', 1);
    expect((await life())?.diagnosis.cause).not.toBe('done');
    await consumer('billing').deliver('a');
    expect(await life()).toMatchObject({
      diagnosis: { cause: 'done' },
      result: expect.stringMatching(/~1$/),
    });
  });

  test('a delayed message is found by id and by key, and is still found once cancelled', async () => {
    const { delays, read } = open();
    await delays().schedule({ key: 'order 17', data: 'x' }, { id: 'call-17', inMs: minute });
    for (const asked of ['call-17', 'order 17'])
      expect((await read(readMessage, asked)).lives).toMatchObject([
        {
          consumer: undefined,
          delayId: 'call-17',
          topic: 't',
          diagnosis: { cause: 'not-due', dueAtMs: time.nowMs() + minute },
          steps: [{ what: 'delayed' }],
        },
      ]);
    await delays().cancel('call-17');
    const { lives } = await read(readMessage, 'order 17');
    expect(lives).toMatchObject([
      { diagnosis: { cause: 'cancelled' }, steps: [{ what: 'delayed' }, { what: 'cancelled' }] },
    ]);
  });

  test('every report on a delayed message says that its queue could not be read', async () => {
    const { sequencer, consumer, delays, publisher, sources } = open();
    const { publish, flush } = sequencer();
    for (const key of ['a', 'b']) await publish(draft(key));
    await flush();
    const attributes = publisher.published[0]?.message.attributes ?? {};
    await delays().schedule({ key: 'a', data: 'a', attributes }, { id: 'call-17', inMs: minute });
    await consumer('billing').deliver('b');
    const stateOf = () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'denied'));
    const denied = { ...sources, queues: { names: [], stateOf } };
    const reports = {
      stream: await readStream(denied, 'billing', 's'),
      message: (await readMessage(denied, 'a')).lives[0],
      nextMessage: (await readMessage(denied, 'b')).lives[0],
      delay: (await readDelay(denied, 'call-17')).found,
    };
    for (const [name, report] of Object.entries(reports))
      expect.soft(report?.diagnosis.notChecked, name).toEqual([{ what: 'queue q', why: 'denied' }]);
  });

  test('an unreadable queue is not reported for a cancelled message with the same key', async () => {
    const { sequencer, delays, publisher, sources } = open();
    const { publish, flush } = sequencer();
    for (const stream of ['s', 't']) await publish(draft('a', { stream }));
    await flush();
    for (const {
      message: { attributes },
    } of [...publisher.published])
      await delays().schedule(
        { key: 'a', data: 'a', attributes },
        { id: String(attributes['ptk-stream']), inMs: minute },
      );
    await delays().cancel('t');
    const stateOf = () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'denied'));
    const { lives } = await readMessage({ ...sources, queues: { names: [], stateOf } }, 'a');
    expect(lives.map(({ delayId, diagnosis }) => [delayId, diagnosis.notChecked?.length])).toEqual([
      ['s', 1],
      ['t', undefined],
    ]);
  });

  test('a message without a stream shows its consumer once handled', async () => {
    const { addToOutbox, relay, consumer, read } = open();
    await addToOutbox('mails', 'k');
    expect((await read(readMessage, 'k')).lives).toMatchObject([
      { consumer: undefined, place: undefined, diagnosis: { cause: 'unpublished' } },
    ]);
    await relay()();
    await consumer('mailer').deliver('k');
    const { lives } = await read(readMessage, 'k');
    expect(lives).toMatchObject([
      { consumer: 'mailer', topic: 'mails', place: undefined, diagnosis: { cause: 'done' } },
    ]);
    expect(lives[0]?.steps.map(({ what }) => what)).toEqual([
      'written',
      'published',
      'running',
      'done',
    ]);
  });

  // Earlier versions had only Firestore.
  if (onFirestore)
    test('an entry in an older format is found by key alone only after being handled', async () => {
      const { firestore, consumer, read } = await published('a');
      const document = firestore().doc(`ptk-outbox/${hash('s')}~${hash('a')}`);
      const { keyHash: _, v: __, ...earlier } = (await document.get()).data() ?? {};
      await document.set(earlier);
      expect((await read(readMessage, 'a')).lives).toEqual([]);
      expect((await read(readMessage, 'a', 's')).lives).toMatchObject([
        { diagnosis: { cause: 'undelivered' } },
      ]);
      await consumer('billing').deliver('a');
      expect((await read(readMessage, 'a')).lives).toMatchObject([
        { consumer: 'billing', place: { sequence: 1 }, diagnosis: { cause: 'done' } },
      ]);
    });

  test.each(['"><img src=x onerror=alert(1)>', 'a/b.c~d_e é', '__key__', ' 17 ', '🂡'])(
    'a key is found as typed: %s',
    async (key) => {
      const { sequencer, consumer, read } = open();
      const { publish, flush } = sequencer();
      await publish(draft(key, { stream: key.slice(0, 100) }));
      await flush();
      await consumer(key.slice(0, 20)).deliver(key);
      for (const typed of key === key.trim() ? [key, ` ${key}\n`] : [key])
        expect((await read(readMessage, typed)).lives).toMatchObject([
          {
            consumer: key.slice(0, 20),
            place: { stream: key.slice(0, 100) },
            diagnosis: { cause: 'done' },
          },
        ]);
    },
  );

  test('an unused key has no history, and an invalid key is rejected', async () => {
    const { read, sources } = await published('a');
    expect(await read(readMessage, 'never')).toMatchObject({ key: 'never', lives: [] });
    expect((await read(readMessage, 'a', 'another')).lives).toEqual([]);
    for (const key of ['', '  ', '\ud800'])
      await expect(readMessage(sources, key)).rejects.toMatchObject({ code: 'MALFORMED_MESSAGE' });
  });

  test('a dedup record in Redis is found, with the handler’s result or failure', async () => {
    const client = await createClient({ url: inject('redisUrl') }).connect();
    onTestFinished(() => client.destroy());
    const redis = redisSources(client);
    const { consumer, sources } = await published('in-redis', 'fails');
    // A Redis key prefix would also apply to the console's Firestore collections, so this test
    // isolates its Redis keys by a unique consumer name instead.
    const name = `${newKeyPrefix()}redis.console`;
    const dedup = { store: redis.records, replay: async () => {} };
    await consumer(name, async () => 's3cret', { dedup }).deliver('in-redis');
    await consumer(name, failing, { dedup }).deliver('fails');
    const [life] = (await readMessage({ ...sources, redis }, 'in-redis')).lives;
    expect(life).toMatchObject({
      consumer: name,
      place: { sequence: 1 },
      diagnosis: { cause: 'done' },
    });
    expect(await readBody({ ...sources, redis }, life?.result ?? '')).toEqual({
      kind: 'result',
      value: 's3cret',
    });
    const failure = { name: 'TypeError', code: 'CARD_REFUSED' };
    expect((await readMessage({ ...sources, redis }, 'fails')).lives).toMatchObject([
      { diagnosis: { cause: 'handler-failed', attempts: 1, failure } },
    ]);
  });

  test('a cursor in a newer format does not hide other consumers', async () => {
    const { change, consumer, read } = await published('a');
    await consumer('billing').deliver('a');
    await change('ptk-cursors', { v: 2 });
    await consumer('shipping').deliver('a');
    const { lives } = await read(readMessage, 'a');
    expect(lives.map(({ consumer, diagnosis }) => [consumer, diagnosis.cause])).toEqual([
      ['billing', 'done'],
      ['shipping', 'done'],
    ]);
  });
});

describe('reading a body on request', () => {
  const text = (value: unknown) =>
    JSON.stringify(value, (_, part) =>
      part?.type === 'Buffer' ? Buffer.from(part.data).toString() : part,
    );

  test('returns a parked or delayed message, or the handler’s result', async () => {
    const { sequencer, consumer, delays, read, sources } = open();
    const { publish, flush } = sequencer();
    for (const key of ['a', 'b'])
      await publish(
        draft(key, { data: Buffer.from(`s3cret ${key}`), attributes: { __own__: 's3cret' } }),
      );
    await flush();
    await consumer('billing').deliver('b');
    await delays().schedule({ key: 'small', data: 's3cret' }, { id: 'small', inMs: minute });
    await delays().schedule(
      { key: 'large', data: 's3cret'.repeat(20_000) },
      { id: 'large', inMs: minute },
    );
    for (const key of ['b', 'small', 'large']) {
      const answer = await read(readMessage, key);
      expect(text(answer)).not.toContain('s3cret');
      const body = await readBody(sources, answer.lives[0]?.body ?? '');
      expect(body).toMatchObject({
        kind: 'message',
        attributes: key === 'b' ? { __own__: 's3cret' } : {},
      });
      expect(text(body)).toContain('s3cret');
    }
    await consumer('billing', async () => ({ paid: 's3cret' }), {
      dedup: { replay: async () => {} },
    }).deliver('a');
    const [life] = (await read(readMessage, 'a')).lives;
    expect(life).toMatchObject({ body: undefined, diagnosis: { cause: 'done' } });
    expect(await readBody(sources, life?.result ?? '')).toEqual({
      kind: 'result',
      value: { paid: 's3cret' },
    });
  });

  test('returns nothing for a deleted record, and rejects a path that holds no messages', async () => {
    const { sources } = open();
    for (const gone of ['ptk-parked/x', 'ptk-outbox/x', 'ptk-delays/x', 'ptk-dedup/x'])
      expect(await readBody(sources, gone)).toBeUndefined();
    for (const wrong of ['', 'users/1', 'ptk-parked/x/y/z', 'ptk-streams/x', 'x ptk-parked/x'])
      await expect(readBody(sources, wrong)).rejects.toMatchObject({ code: 'MALFORMED_MESSAGE' });
  });
});

// On Postgres a migration creates every index.
if (onFirestore)
  test('a missing index is reported, and records that can be read by id are still shown', async () => {
    const fieldOverrides =
      shippedIndexes.fieldOverrides?.filter(({ fieldPath }) => fieldPath !== 'keyHash') ?? [];
    const { open } = await consoleWorlds({ ...shippedIndexes, fieldOverrides });
    const { sequencer, consumer, sources } = open();
    const { publish, flush } = sequencer();
    await publish(draft('a'));
    await flush();
    await consumer('billing').deliver('a');
    expect(await readMessage(sources, 'a')).toMatchObject({
      lacksIndex: true,
      lives: [{ consumer: 'billing', diagnosis: { cause: 'done' } }],
    });
  });

test('with 40 consumers a page stays within its reads, and names the consumers that it did not check', async () => {
  const { consumer, read, sources, projectId } = await published('a', 'b');
  const consumers = Array.from({ length: 40 }, (_, n) => `c${String(n).padStart(2, '0')}`);
  await Promise.all(
    consumers.map((name) => consumer(name, name === 'c39' ? failing : undefined).deliver('a')),
  );
  const page = (key: string, more: object = {}) =>
    read(() => readMessage({ ...sources, consumers }, key, undefined, { reads: 190, ...more }));
  for (const key of ['a', 'b', ' b ']) {
    const { reads, lives, unchecked } = await page(key);
    expect(reads).toBeLessThanOrEqual(190);
    expect([...lives.flatMap((life) => life.consumer ?? []), ...unchecked].sort()).toEqual(
      consumers,
    );
  }
  expect((await page('a')).lives).toContainEqual(expect.objectContaining({ consumer: 'c39' }));
  expect(await page('b', { consumer: 'c38' })).toMatchObject({
    lives: [{ consumer: 'c38' }],
    unchecked: [],
    hasMoreConsumers: false,
  });
  expect(await read(readMessage, 'b')).toMatchObject({ lives: { length: 40 }, unchecked: [] });

  const { url } = await startConsole({ emulator, project: projectId });
  const before = emulator.firestore.documentReads();
  const { markup } = await fetchPage(`${url}message?key=b`);
  expect(emulator.firestore.documentReads() - before).toBeLessThanOrEqual(300);
  expect(markup).toContain('Some consumers that are not registered may be missing');
  expect((await fetchPage(`${url}message?key=b&consumer=c38`)).markup).toContain(
    'has not been delivered yet',
  );
});

test("a dead letter under another key is found among a stream's 300, and a search that runs out of reads says so", async () => {
  const { consumer, read, store, publisher, projectId } = await published('a');
  await consumer('billing', undefined, { dedup: { keyOf: () => 'other' } }).deliver('a');
  const epoch = Number(publisher.published[0]?.message.attributes['ptk-epoch']);
  const letters = Array.from({ length: 300 }, (_, n) =>
    deadLetterRecordOf({ consumer: 'billing', stream: 's', epoch, seq: 300 - n }),
  );
  await Promise.all(
    letters.map((letter, n) =>
      store.deadLetters.put(String(n).padStart(32, '0'), letter, 'absent', minute),
    ),
  );
  const steps = [{ what: 'numbered' }, { what: 'published' }, { what: 'dead' }];
  expect((await read(readMessage, 'a')).lives).toMatchObject([
    { diagnosis: { cause: 'dead-letter' }, steps },
  ]);
  for (const reads of [1, 240]) {
    const { lives } = await read(readMessage, 'a', undefined, { consumer: 'billing', reads });
    expect(lives).toMatchObject([
      {
        diagnosis: {
          notChecked: [{ what: 'whether the message is a dead letter under another key' }],
        },
      },
    ]);
  }
  const { url } = await startConsole({ emulator, project: projectId });
  expect((await fetchPage(`${url}message?key=a`)).markup).toContain(
    'Not checked: whether the message is a dead letter',
  );
});
