import { expect } from 'vitest';
import { deadLetter } from '../../../src/entry/index.ts';
import { caller } from '../load-balancer.ts';
import { abc, deadAfter, fail, type Row, second, threeAttempts } from '../row.ts';

export const contextRows: readonly Row[] = [
  {
    title:
      'a handler has the async context of its subscription or its own request, never that of another caller',
    async run({ start, publish, advance, calls, cell, ptk, subscription, endBackOff }) {
      const seen: unknown[] = [];
      const subscribed = await caller.run('subscriber', () =>
        start(() => {
          seen.push(caller.getStore());
          if (calls.length === 1) return fail();
          return calls.length === 2 ? deadLetter('refused', 'not yet') : undefined;
        }, threeAttempts),
      );
      await caller.run('operator', async () => {
        subscribed.pause();
        subscribed.resume();
        await publish('a');
        await advance(15 * second);
        await endBackOff('a');
        await ptk.tick();
        await advance(2 * second);
        await ptk.deadLetters.retry({ consumer: subscription });
        await advance(2 * second);
      });
      const first = cell.transport === 'push' && !cell.batch ? 'request a' : 'subscriber';
      expect(seen).toEqual([first, 'subscriber', 'subscriber']);
    },
  },
  {
    title: 'only a handler with a transaction must pass it to publish, and its hooks need not',
    async run({ start, publish, expectResult, cell, ptk, subscription }) {
      const [topic] = await ptk.pubsub.createTopic(`${subscription}-events`);
      await topic.createSubscription(`${subscription}-events`);
      const results: Record<string, string> = {};
      const tryPublish = async (from: string, how?: { transaction: false }) => {
        results[from] = await ptk.publish(topic.name, { text: from }, how).then(
          () => 'published',
          (error) => error.code,
        );
      };
      // The subscription must not inherit the transaction that it is started in.
      const [started, ended] = [Promise.withResolvers(), Promise.withResolvers()];
      const opening = ptk.transaction(async () => {
        const handle = async () => {
          await tryPublish('handler');
          await tryPublish('optedOut', { transaction: false });
          return fail();
        };
        await start(handle, {
          ...deadAfter(1),
          onError: () => tryPublish('onError'),
          onDeadLetter: () => tryPublish('onDeadLetter'),
        });
        started.resolve(undefined);
        await ended.promise;
      });
      await Promise.race([started.promise, opening]);
      await publish('a');
      await expect.poll(() => Object.keys(results)).toHaveLength(4);
      ended.resolve(undefined);
      await opening;
      await topic.subscription(`${subscription}-events`).delete();
      await expectResult([], { a: 'attempts' });
      expect(results).toEqual({
        handler: cell.transaction ? 'INVALID_SETTINGS' : 'published',
        optedOut: 'published',
        onError: 'published',
        onDeadLetter: 'published',
      });
    },
  },
  {
    title: 'a pushed message never runs in the async context of the request of another message',
    where: ({ transport }) => transport === 'push',
    async run({ start, publish, expectResult, cell }) {
      const foreign: unknown[] = [];
      await caller.run('subscriber', () =>
        start(({ names }) => {
          const allowed = cell.batch ? ['subscriber'] : ['subscriber', `request ${names[0]}`];
          if (!allowed.includes(String(caller.getStore())))
            foreign.push([names, caller.getStore()]);
        }),
      );
      await publish(...abc, 'd');
      await expectResult([...abc, 'd']);
      expect(foreign).toEqual([]);
    },
  },
];
