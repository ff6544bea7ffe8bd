import { expect, test } from 'vitest';
import { copyIdOf, retryIdOf } from '../../../src/shared/retries/decide.ts';

const owner = { consumer: 'billing', subscription: 'orders' };
const from = (name: string) => ({
  messageId: '1',
  subscription: `projects/p/subscriptions/${name}`,
});

test.each([retryIdOf, copyIdOf])('an id depends only on a foreign subscription (%#)', (idOf) => {
  expect(idOf(owner, from('orders'))).toBe(idOf(owner, { messageId: '1' }));
  expect(idOf(owner, from('other'))).not.toBe(idOf(owner, from('orders')));
});

test('the id of a stored task does not depend on its queue', () => {
  const ofTasks = { consumer: 'ptk-release', subscription: '' };
  expect(retryIdOf(ofTasks, { messageId: '1', subscription: 'projects/p/queues/q' })).toBe(
    retryIdOf(ofTasks, { messageId: '1' }),
  );
});
