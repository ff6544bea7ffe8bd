import { expect, onTestFinished, test } from 'vitest';
import { runRedrive } from '../../../src/cli/redrive/command.ts';
import { type OpenParts, openToolkit } from '../../../src/connect/open.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { databaseOptions } from '../../support/databases/database-under-test.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, backlog, waitingKeys, emulator, environment } = connections();

/** Gives each key one attempt, as `DEDUP_MAX_ATTEMPTS=1` does in a function. */
const withOneAttempt: OpenParts = {
  replace: ({ subscribe }) => ({
    subscribe: (config, handle) =>
      subscribe({ ...config, consumer: { ...config.consumer, dedup: { maxAttempts: 1 } } }, handle),
  }),
};

test('a dead letter that was never handled is dropped by redrive --as keep-old only if it is named', async () => {
  const { projectId } = await connectedAnew();
  const options = {
    projectId,
    emulator: emulator(),
    log: silentLog,
    ...databaseOptions(projectId),
  };
  const ptk = await openToolkit(options, {}, withOneAttempt);
  onTestFinished(() => ptk.close());
  await ptk.subscribe('payments', () => Promise.reject(new Error('down')), { topic: 'orders' });
  await ptk.publish('orders', { key: 'a', text: 'a' });
  await expect.poll(() => backlog('payments')).toBe(0);
  const keepOld = (...filter: string[]) =>
    runRedrive(
      invocationOf('redrive', [
        '--subscription',
        'dead-letters',
        '--as',
        'keep-old',
        '--yes',
        ...filter,
      ]),
      environment(),
      () => {},
    );
  await keepOld();
  expect(waitingKeys('dead-letters')).toEqual(['a']);
  await keepOld('--reason', 'attempts');
  expect([waitingKeys('dead-letters'), await ptk.deadLetters.count()]).toEqual([[], 0]);
});
