import { expect, test } from 'vitest';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { redrive } from '../../../src/operator/redrive/redrive.ts';
import { ack } from '../../../src/shared/core/delivery.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { context } from '../../support/setups/memory-dedup-workers.ts';
import { manualSystem, settled } from '../../support/time/manual-system.ts';
import { memoryLetters } from '../support/memory-dead-letters.ts';

test('redrive --as accept-new runs a message whose sequence number is already consumed', async () => {
  const system = manualSystem();
  const store = memoryRecordStore<DedupRecord>(system.clock);
  const letters = memoryLetters();
  const publisher = recordingPublisher();
  const ran: string[] = [];
  const parts = { consumer: 'c', system, log: silentLog };
  const dedup = createDedup({ ...parts, store });
  const fifo = createFifo({
    ...parts,
    store: memoryFifoStore(system.clock),
    deadLetters: deadLetterTopic(letters.topic, 'dead'),
  });
  const handle = fifo(dedup(async ({ data }) => void ran.push(Buffer.from(data).toString())));
  const deliver = (message: ReturnType<typeof testMessage>) =>
    settled(system, handle(message, context()));
  const numbered = (seq: string, data: string) =>
    testMessage({
      messageId: seq,
      data,
      attributes: { 'ptk-key': 'k', 'ptk-stream': 's', 'ptk-seq': seq, 'ptk-epoch': '1' },
    });

  expect([await deliver(numbered('1', 'old')), await deliver(numbered('2', 'new'))]).toEqual([
    ack('processed'),
    ack('skipped'),
  ]);
  const asked = {
    as: 'accept-new',
    messageIds: new Set<string>(),
    limit: 1,
    dryRun: false,
    report: () => {},
  } as const;
  expect(await redrive({ deadLetters: letters, store, publisher, system, ...asked })).toEqual({
    accepted: 1,
    kept: 0,
    left: 0,
  });
  const [accepted] = publisher.published;
  expect(accepted?.message.attributes).toEqual({
    'ptk-key': 'k',
    'ptk-former-id': expect.stringContaining('2 keyed projects/test/subscriptions/test '),
    'ptk-former-seq': '1 2 projects/test/subscriptions/test',
    'ptk-former-stream': 's',
    'ptk-origin-id': '2',
    'ptk-origin-time': expect.any(String),
  });
  expect(
    await deliver(
      testMessage({ messageId: '3', data: 'new', attributes: accepted?.message.attributes ?? {} }),
    ),
  ).toEqual(ack('processed'));
  expect([await deliver(numbered('3', 'new')), ran]).toEqual([ack('duplicate'), ['old', 'new']]);
});
