import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { connectedAnew, emulator, environment } = connections();
const warn = vi.fn();
let ptk: Toolkit;
beforeEach(async () => {
  warn.mockClear();
  ptk = await connectedAnew({ log: { ...silentLog, warn } });
});

const warning = [{ topic: 'signups' }, expect.stringContaining('it has no subscription')];
const calls: Readonly<Record<string, (key: string) => Promise<unknown>>> = {
  publish: (key) => ptk.publish('signups', { key, json: {} }),
  'a publish in a transaction': (key) =>
    userData(ptk).transaction((transaction) =>
      ptk.publish('signups', { key, json: {} }, { transaction }),
    ),
  'a delayed publish': (key) => ptk.publish('signups', { key, json: {}, delayMs: 3_600_000 }),
};

test.each(Object.entries(calls))('%s warns once if it creates its topic', async (_, call) => {
  await Promise.all([call('a'), call('b')]);
  await call('c');
  expect(warn.mock.calls).toEqual([warning]);
});

test('a topic that exists, or was created for a subscription or dead letters, gets no warning', async () => {
  await ptk.subscribe('mailer', () => {}, { topic: 'signups' });
  await createSubscription(ptk, 'audit', 'orders');
  for (const topic of ['signups', 'orders', 'dead-letters'])
    await ptk.publish(topic, { key: topic, json: {} });
  expect(warn.mock.calls).toEqual([]);
});

async function diagnosisOf(key: string) {
  const printed: string[] = [];
  const code = await runCli(['message', key, '--json'], environment(), (line) =>
    printed.push(line),
  );
  return { code, ...JSON.parse(printed.join()).message.lives[0]?.diagnosis };
}

test('`message` and the console say that a message is older than the subscription of its topic', async () => {
  const pending = { code: 0, state: 'pending', cause: 'undelivered', level: 'waiting' };
  await ptk.publish('signups', { key: 'user-1', stream: 'users', json: {} });
  await expect
    .poll(() => diagnosisOf('user-1'))
    .toMatchObject({ ...pending, predates: { evidence: 'none-known', subscriptions: [] } });

  const subscription = await ptk.subscribe('mailer', () => {}, { topic: 'signups' });
  onTestFinished(() => subscription.close());
  await expect
    .poll(() => diagnosisOf('user-1'))
    .toMatchObject({
      ...pending,
      predates: { evidence: 'created-later', subscriptions: ['mailer'] },
    });
  const { url } = await startConsole({ emulator: emulator(), project: ptk.projectId });
  const { markup } = await fetchPage(`${url}message?key=user-1`);
  expect(markup).toContain('older than every known subscription of its topic (mailer)');
});
