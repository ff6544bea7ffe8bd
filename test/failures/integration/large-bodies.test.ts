import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { checkIndexes } from '../../../src/emulator/firestore/index-definitions.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';

const time = manualTime();
/** With the TTL policies. */
const indexes = checkIndexes(
  JSON.parse(
    readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
  ),
);
const { connectedAnew, connected, emulator } = connections({ time, firestore: { indexes } });
const day = 86_400_000;
/** Two chunks on Firestore. */
const text = 'x'.repeat(1_100_000);

/** The kind of record that each stored body belongs to. */
async function bodies(ptk: Toolkit): Promise<string[]> {
  const rows = await storedIn(ptk, 'payloads').records();
  return [...new Set(rows.map(({ id }) => id.split('~')[0] ?? ''))].map(
    (id) => id.split('-')[1] ?? '',
  );
}

/** Lets days pass while no service runs, and deletes what has expired. */
async function afterDowntime(ptk: Toolkit, days: number): Promise<Toolkit> {
  await ptk.close();
  await time.advance(days * day);
  const next = await connected();
  await (onPostgres ? next.tick() : emulator().firestore.sweep());
  return next;
}

test('a body moves from a retry to a dead letter, and leaves with the discard', async () => {
  const ptk = await connectedAnew();
  let runs = 0;
  await ptk.subscribe('scans', () => (++runs === 1 ? retry({ delayMs: 1_000 }) : deadLetter('no')));
  await ptk.publish('scans', { text });
  await ptk.settled();
  expect(await bodies(ptk)).toEqual(['retry']);
  await time.advance(1_100);
  await ptk.settled();
  expect(await bodies(ptk)).toEqual(['dead']);
  await ptk.deadLetters.discard({});
  expect(await bodies(ptk)).toEqual([]);
});

test('a second copy of a dead letter leaves one body, which is whole', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('scans', (message) => message.json());
  for (const _ of [1, 2]) {
    await ptk.pubsub
      .topic('scans')
      .publishMessage({ data: Buffer.from(text), attributes: { 'ptk-key': 'a' } });
    await ptk.settled();
  }
  const letters = await Array.fromAsync(ptk.deadLetters.list());
  expect(letters.map(({ message }) => message.data.length)).toEqual([text.length]);
  expect(await bodies(ptk)).toEqual(['dead']);
});

test('after 400 days without a service, dead letters and a retry still run, and leave no body', async () => {
  const first = await connectedAnew();
  await first.subscribe('scans', ({ key }) =>
    key === 'waits' ? retry({ delayMs: day }) : deadLetter('no'),
  );
  await first.publish('scans', [
    { key: 'waits', text },
    { key: 'dead', text },
  ]);
  await first.publish('scans', { key: 'streamed', text: 'small', stream: 's' });
  await first.settled();
  const ptk = await afterDowntime(first, 400);
  const got: Record<string, number> = {};
  await ptk.subscribe('scans', ({ key, data }) => void Object.assign(got, { [key]: data.length }));
  expect(await ptk.deadLetters.retry({})).toBe(2);
  await ptk.settled();
  expect(got).toEqual({ waits: text.length, dead: text.length, streamed: 5 });
  expect(await bodies(ptk)).toEqual([]);
});

test('with a retention, a body stays as long as its dead letter, and then expires', async () => {
  let ptk = await connectedAnew({ deadLetterRetentionDays: 30 });
  await ptk.subscribe('scans', () => deadLetter('no'));
  await ptk.publish('scans', { text });
  await ptk.settled();
  ptk = await afterDowntime(ptk, 29);
  expect([await ptk.deadLetters.count(), await bodies(ptk)]).toEqual([1, ['dead']]);
  // A further failure starts the retention again, whatever this connection's options are.
  await ptk.subscribe('scans', () => deadLetter('no'));
  await ptk.deadLetters.retry({});
  await ptk.settled();
  ptk = await afterDowntime(ptk, 29);
  expect([await ptk.deadLetters.count(), await bodies(ptk)]).toEqual([1, ['dead']]);
  ptk = await afterDowntime(ptk, 9);
  expect([await ptk.deadLetters.count(), await bodies(ptk)]).toEqual([0, []]);
});
