import { expect, test } from 'vitest';
import { createSink } from '../../../functions/sink.ts';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { manualSystem } from '../../support/time/manual-system.ts';
import { redriving } from '../support/memory-redriving.ts';

test('an accepted replacement runs at the next consumer without a conflict', async () => {
  const system = manualSystem();
  const store = memoryRecordStore<DedupRecord>(system.clock);
  const { letters, ask } = redriving();
  const next = recordingPublisher();
  const ran: string[] = [];
  const consumer = (name: string, handle: Handler) =>
    createDedup({ consumer: name, store, system, log: silentLog })(handle);
  const first = consumer('first', await createSink('topic:next', next, '.'));
  const second = consumer(
    'second',
    async ({ data }) => void ran.push(Buffer.from(data).toString()),
  );
  const deliver = async (
    handle: typeof first,
    messageId: string,
    data: string | Uint8Array,
    attributes: Readonly<Record<string, string>>,
  ) => {
    const message = testMessage({ messageId, data, attributes });
    const verdict = await handle(message, { signal: new AbortController().signal });
    if (verdict.kind === 'deadLetter')
      await deadLetterTopic(letters.topic, 'dead').publish(message, verdict);
    return verdict.reason;
  };
  const forwarded = async () => {
    const [{ message, messageId } = { message: { data: '', attributes: {} }, messageId: '' }] =
      next.published.splice(0);
    return await deliver(second, messageId, message.data, message.attributes);
  };
  const key = { 'ptk-key': 'order-17' };

  expect([await deliver(first, '1', '10 EUR', key), await forwarded()]).toEqual([
    'processed',
    'processed',
  ]);
  expect(await deliver(first, '2', '12 EUR', key)).toBe('conflict');
  const again = recordingPublisher();
  expect(await ask('accept-new', { store, system, publisher: again })).toEqual({
    accepted: 1,
    kept: 0,
    left: 0,
  });
  const [{ message } = { message: { data: '', attributes: {} } }] = again.published;
  expect(await deliver(first, '3', message.data, message.attributes)).toBe('processed');
  expect([await forwarded(), ran]).toEqual(['processed', ['10 EUR', '12 EUR']]);
});
