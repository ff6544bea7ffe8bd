import { expect, test } from 'vitest';
import { createSink } from '../../../functions/sink.ts';
import { deadLetterTopic } from '../../../src/low-level/dead-letter-topic.ts';
import { redrive } from '../../../src/operator/redrive/redrive.ts';
import type { VerdictHandler } from '../../../src/shared/core/delivery.ts';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import type { KeyRules } from '../../../src/shared/dedup/identity.ts';
import { attributeKey } from '../../../src/shared/dedup/keys/keys.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { context, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { memoryLetters } from '../support/memory-dead-letters.ts';

test.each<[string, KeyRules]>([
  ['its ptk-key', {}],
  ['a custom key', { keyOf: attributeKey('order') }],
])('an accepted replacement with %s also runs behind a topic sink', async (_, reading) => {
  const { worker, records, system } = dedupWorkers();
  const letters = memoryLetters();
  const publisher = recordingPublisher();
  const ran: string[] = [];
  const first = worker(reading)(await createSink('topic:next', publisher, '.'));
  const next = worker({ consumer: 'next' })(
    async ({ data }) => void ran.push(Buffer.from(data).toString()),
  );
  let ids = 0;
  const deliver = async (handle: VerdictHandler, { data, attributes }: OutgoingMessage) => {
    const message = testMessage({ messageId: `d${++ids}`, data, attributes });
    const verdict = await handle(message, context());
    if (verdict.kind === 'deadLetter')
      await deadLetterTopic(letters.topic, 'dead').publish(message, verdict);
    return verdict.reason;
  };
  const order = (data: string) => ({
    data: Buffer.from(data),
    attributes: { 'ptk-key': 'order-17', order: '17' },
  });
  const published = () => publisher.published.splice(0).map(({ message }) => message);

  expect([await deliver(first, order('10 EUR')), await deliver(first, order('12 EUR'))]).toEqual([
    'processed',
    'conflict',
  ]);
  const before = published();
  const asked = {
    as: 'accept-new',
    messageIds: new Set<string>(),
    limit: 10,
    dryRun: false,
    report: () => {},
  } as const;
  await redrive({ deadLetters: letters, store: records, publisher, system, ...asked });
  for (const redriven of published()) expect(await deliver(first, redriven)).toBe('processed');
  for (const message of [...before, ...published()])
    expect(await deliver(next, message)).toBe('processed');
  expect(ran).toEqual(['10 EUR', '12 EUR']);
});
