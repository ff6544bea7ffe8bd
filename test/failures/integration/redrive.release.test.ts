import { expect, test } from 'vitest';
import { runRedrive } from '../../../src/cli/redrive/command.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, backlog, waitingKeys, environment } = connections();

test('a dead letter that was never handled is dropped by redrive --as keep-old only if it is named', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('payments', () => Promise.reject(new Error('down')), {
    topic: 'orders',
    retry: { attempts: 1 },
  });
  await ptk.publish('orders', { key: 'a', text: 'a' });
  await expect.poll(() => backlog('payments')).toBe(0);
  const keepOld = (...filter: string[]) =>
    runRedrive(
      invocationOf('redrive', ['--subscription', 'dead-letters', '--as', 'keep-old', ...filter]),
      environment(),
      () => {},
    );
  await keepOld();
  expect(waitingKeys('dead-letters')).toEqual(['a']);
  await keepOld('--reason', 'attempts');
  expect([waitingKeys('dead-letters'), await ptk.deadLetters.count()]).toEqual([[], 0]);
});
