import { expect, test } from 'vitest';
import type { Message } from '../../../src/shared/core/message.ts';
import { convertRejected, endRejected } from '../../../src/shared/outbox/rejected.ts';
import type { PendingEntry, StreamStore } from '../../../src/shared/outbox/store.ts';

const entryWith = (id: string, message: unknown) =>
  ({ id, version: '1', entry: { topic: 't', key: id, epoch: 1, seq: 1, message } }) as PendingEntry;

function outboxOf(entries: PendingEntry[]) {
  const letters: Message[] = [];
  const streams = {
    rejected: async (limit: number) => entries.slice(0, limit),
    note: async (pending: PendingEntry) => void entries.splice(entries.indexOf(pending), 1),
  } as unknown as StreamStore;
  return { letters, streams, keepRejected: async (one: Message) => void letters.push(one) };
}

test('a malformed message becomes a well-formed dead letter', async () => {
  const pending = entryWith('a', { data: { n: 1 }, attributes: { count: 3 } });
  const outbox = outboxOf([pending]);
  await endRejected(outbox, pending, 'rejected');
  expect(outbox.letters).toMatchObject([
    { data: Buffer.from('{"n":1}'), attributes: { count: '3', 'ptk-key': 'a', 'ptk-target': 't' } },
  ]);
});

test('a relay pass converts every rejected entry of an earlier version', async () => {
  const entries = Array.from({ length: 45 }, (_, n) => entryWith(`e${n}`, { data: Buffer.of(n) }));
  const outbox = outboxOf(entries);
  expect([await convertRejected(outbox), outbox.letters.length, entries]).toEqual([45, 45, []]);
});
