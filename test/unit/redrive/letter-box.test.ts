import type { PubSub } from '@google-cloud/pubsub';
import { expect, test } from 'vitest';
import { letterBox } from '../../../src/shared/google/letter-box.ts';
import type { Held } from '../../../src/shared/redrive/letter-box.ts';
import { keyed, redriving } from '../../support/memory-redriving.ts';

test('letters are given back by as many requests as Pub/Sub takes their ids in', async () => {
  const requests: number[] = [];
  const request = ({ reqOpts }: { reqOpts: { ackIds: string[] } }, done: (error: null, response: object) => void) => {
    requests.push(reqOpts.ackIds.length);
    done(null, {});
  };
  const letters = Array.from({ length: 2_001 }, (_, index): Held => ({ ackId: `a${index}`, messageId: `${index}` }));
  await letterBox({ projectId: 'p', request } as unknown as PubSub, 'dead').release(letters);
  expect(requests).toEqual([1_000, 1_000, 1]);
});

test('of letters that are left no body is kept', async () => {
  const { ask, letters, deliver } = redriving();
  await deliver(keyed('m1', 'old'));
  await deliver(keyed('m2', 'new'));
  const released: (readonly Held[])[] = [];
  await ask('keep-old', { messageIds: new Set(['none']), letters: { ...letters, release: async (left) => void released.push(left) } });
  expect(released).toEqual([[{ ackId: 'letter-1', messageId: 'letter-1' }]]);
});
