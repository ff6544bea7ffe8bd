import { afterAll, beforeEach, describe, expect, test } from 'vitest';
import type { FaultKind } from '../../../../src/emulator/core/faults.ts';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { type RawPubsub, worker } from '../../support/pubsub-raw.ts';
import { embeddedPubsub, withRawPubsub } from '../../support/pubsub-targets.ts';

const emulator = await embeddedPubsub(manualTime());
const { target, time, faults } = emulator;
afterAll(emulator.stop);
beforeEach(emulator.reset);

/** Formats each history event as the seconds since the first event, its kind and its resource. */
function historyLines(messageId?: string): string[] {
  const events = emulator.history(messageId);
  const [first] = events;
  return events.map(({ atMs, kind, fault, resource }) =>
    [(atMs - (first?.atMs ?? 0)) / 1_000, fault ?? kind, resource.split('/').at(-1)].join(' '),
  );
}

const firstOf = ([id = '']: readonly string[]) => id;

describe('the history of a message', () => {
  test(
    'records the publish, and each delivery with its outcome',
    withRawPubsub(target, async (raw) => {
      const { topic, subscription } = await worker(raw);
      const [id = '', other = ''] = await raw.publish(topic, ['1', '2']);
      await raw.modifyDeadline(subscription, await raw.pull(subscription, 1), 0);
      await time.advance(1_000);
      await raw.pull(subscription);
      await time.advance(10_000);
      await raw.acknowledge(subscription, await raw.pull(subscription));
      expect(historyLines(id)).toEqual([
        '0 published orders',
        '0 delivered worker',
        '0 nacked worker',
        '1 delivered worker',
        '11 expired worker',
        '11 delivered worker',
        '11 acked worker',
      ]);
      expect(historyLines(other)).toEqual([
        '0 published orders',
        '1 delivered worker',
        '11 expired worker',
        '11 delivered worker',
        '11 acked worker',
      ]);
      expect(emulator.history()).toHaveLength(12);
      expect(emulator.history('1')).toEqual([]);
    }),
  );

  test(
    'records dead-lettering, and deletion at the end of the retention',
    withRawPubsub(target, async (raw) => {
      const dead = await raw.createTopic('dead');
      const deadLetterPolicy = { deadLetterTopic: dead, maxDeliveryAttempts: 5 };
      const { topic, subscription } = await worker(raw, {
        deadLetterPolicy,
        messageRetentionDuration: { seconds: 600 },
      });
      const id = firstOf(await raw.publish(topic, ['1']));
      for (let attempt = 1; attempt <= 5; attempt++)
        await raw.modifyDeadline(subscription, await raw.pull(subscription), 0);
      expect(historyLines(id).slice(-2)).toEqual(['0 nacked worker', '0 dead worker']);
      expect(emulator.history().at(-2)).toMatchObject({ kind: 'published', resource: dead });

      const late = firstOf(await raw.publish(topic, ['2']));
      await time.advance(600_000);
      expect(historyLines(late)).toEqual(['0 published orders', '600 dropped worker']);
    }),
  );

  const pulledAndAcked = async (raw: RawPubsub, subscription: string) => {
    await raw.acknowledge(subscription, await raw.pull(subscription));
  };
  test.each<[FaultKind, readonly string[]]>([
    ['duplicate', ['duplicate', 'delivered', 'delivered', 'acked', 'acked']],
    ['drop-ack', ['delivered', 'drop-ack']],
    ['refuse-ack', ['delivered', 'refuse-ack', 'expired']],
    ['redeliver-after-ack', ['delivered', 'acked', 'redeliver-after-ack']],
  ])('names the fault %s', async (kind, after) => {
    await withRawPubsub(target, async (raw) => {
      const { topic, subscription } = await worker(raw);
      const remove = faults.add({ kind, times: 1 });
      const id = firstOf(await raw.publish(topic, ['1']));
      await pulledAndAcked(raw, subscription);
      remove();
      expect(emulator.history(id).map((event) => event.fault ?? event.kind)).toEqual([
        'published',
        ...after,
      ]);
    })();
  });

  test(
    'holds the last 10,000 events, and after a reset none',
    withRawPubsub(target, async (raw) => {
      const topic = await raw.createTopic('busy');
      const ids: string[] = [];
      for (let call = 0; call < 11; call++)
        ids.push(...(await raw.publish(topic, new Array(1_000).fill('x'))));
      expect(emulator.history().map(({ messageId }) => messageId)).toEqual(ids.slice(-10_000));
      expect(historyLines(ids[0])).toEqual([]);
      emulator.reset();
      expect(emulator.history()).toEqual([]);
      const id = firstOf(await raw.publish(await raw.createTopic('again'), ['x']));
      expect(historyLines()).toEqual(['0 published again']);
      expect(historyLines(id)).toEqual(historyLines());
    }),
  );
});
