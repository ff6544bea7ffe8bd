import { expect, test } from 'vitest';
import { decideForward } from '../../../src/runtime/context/decide-forwarding.ts';

const forward = {
  source: 's',
  topic: 'projects/shop/topics/mails',
  projectId: 'shop',
  orderingKey: undefined,
  isDelayed: false,
  subscription: 'projects/shop/subscriptions/orders',
  isCounterHeld: false,
};

test.each([
  ['an ordering key that names the stream', { orderingKey: 's' }, /^s@mails~[\da-f]{12}$/],
  ['a topic in another project', { projectId: 'other' }, /^s@projects\/shop\/topics\/mails~/],
  ['a long name', { source: 'ü'.repeat(200) }, /^forwarded-[\da-f]+$/],
])('derives a stream for %s', (_, given, stream) => {
  expect(decideForward({ ...forward, ...given })).toEqual({
    stream: expect.stringMatching(stream),
  });
});
