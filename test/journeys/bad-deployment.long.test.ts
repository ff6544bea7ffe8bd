import { expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { startEmulator } from '../../src/entry/emulator.ts';
import { connect, deadLetter } from '../../src/entry/index.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { confirmed } from '../support/data/confirmed.ts';
import { installedFolder } from './support/folders.ts';
import { section } from './support/page.ts';
import { openTerminal } from './support/terminal.ts';

const guide = (heading: string) => section('docs/recover-from-a-bad-deployment.md', heading);

/** A version of the service that saves each status of a customer. */
interface Version {
  /** The statuses that this version's message schema accepts. */
  readonly knows: readonly string[];
  /** The status that this version's handler makes a dead letter. */
  readonly refuses?: string;
  /** The status for which this version's handler throws. */
  readonly failsOn?: string;
}

interface Change {
  readonly key: string;
  readonly customer: string;
  readonly status: string;
}

const fixed: Version = { knows: ['trial', 'past_due', 'active'] };
const refusing: Version = { ...fixed, refuses: 'past_due' };

/**
 * Lets a bad version handle the changes, and follows the guide until the fix is deployed. The
 * guide's message `order-17` must be among the changes.
 */
async function pauseAndFix(bad: Version, changes: readonly Change[]) {
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  const ptk = await connect({ projectId: 'shop', emulator, log: silentLog });
  onTestFinished(() => ptk.close());
  await ptk.pubsub.createTopic('accounts');
  await ptk.pubsub.createSubscription('accounts', 'crm', { retainAckedMessages: true });
  const env = { ...emulator.env, GOOGLE_CLOUD_PROJECT: 'shop' };
  const terminal = await openTerminal(installedFolder(), { env });

  /** Every status that was saved for each customer, in the order of saving. */
  const saved: Record<string, string[]> = {};
  const deploy = ({ knows, refuses, failsOn }: Version) =>
    ptk.subscribe(
      'crm',
      ({ value: { customer, status } }) => {
        if (status === failsOn) throw new TypeError('A bug of this version.');
        if (status === refuses) throw deadLetter('refused', 'unknown status');
        saved[customer] = [...(saved[customer] ?? []), status];
      },
      {
        topic: 'accounts',
        schema: z.object({ customer: z.string(), status: z.enum(knows) }),
        retry: { attempts: 1 },
        fifo: { holdMs: 0 },
        pull: { sweepEveryMs: 1_000 },
      },
    );
  const publish = ({ key, ...json }: Change) =>
    ptk.publish('accounts', { key, stream: json.customer, json });

  const deployedAt = new Date().toISOString();
  const badWorker = await deploy(bad);
  for (const change of changes) await publish(change);
  await ptk.settled();

  const find = guide('Find the affected messages');
  const status = await terminal.attempt(find.command('status'));
  expect(status.code, status.output).toBe(1);
  const advice = await terminal.run(find.command('message'));
  await terminal.run(guide('Pause all workers').block('sh'));
  await badWorker.close();
  await deploy(fixed);

  /** Follows the rest of the guide, and expects these statuses in the end. */
  async function finish(expected: typeof saved) {
    await terminal.run(guide('End the pause').block('sh'));
    await expect.poll(() => saved).toEqual(expected);
    await ptk.settled();
    // The guide's shell block runs `status` first, and would stop there if that command found a
    // problem.
    expect(await terminal.run(guide('Check the result').block('sh'))).toMatch(/^done +order-17 /m);
    expect(saved).toEqual(expected);
  }
  return { ptk, terminal, advice, deployedAt, saved, publish, finish };
}

test.each([
  ['a bug', { ...fixed, failsOn: 'past_due' }, 'TypeError'],
  ['an outdated schema', { knows: ['trial', 'active'] }, 'does not fit the schema at $.status'],
])('after %s, a resumed stream handles its messages in order', async (_, bad, error) => {
  const { terminal, advice, saved, publish, finish } = await pauseAndFix(bad, [
    { key: 'order-16', customer: 'ada', status: 'trial' },
    { key: 'order-17', customer: 'ada', status: 'past_due' },
  ]);
  expect(advice).toContain('pubsub-toolkit streams resume');
  expect(advice).toContain(error);
  await publish({ key: 'order-18', customer: 'ada', status: 'active' });

  await terminal.run(guide('Resume blocked streams').block('sh'));
  expect(saved).toEqual({ ada: ['trial'] });
  await finish({ ada: ['trial', 'past_due', 'active'] });
});

test('a retry runs only the dead letters, after any newer messages', async () => {
  const { terminal, advice, saved, finish } = await pauseAndFix(refusing, [
    { key: 'order-17', customer: 'ada', status: 'past_due' },
    { key: 'order-18', customer: 'ada', status: 'active' },
    { key: 'order-19', customer: 'bob', status: 'trial' },
    { key: 'order-20', customer: 'bob', status: 'past_due' },
  ]);
  expect(advice).toContain('pubsub-toolkit dead-letters retry');
  expect(advice).toContain('pubsub-toolkit subscriptions replay');

  const retry = guide('Retry dead letters');
  const groups = await terminal.run(retry.command('groups'));
  const group = String(/\b[0-9a-f]{12}\b/.exec(groups));
  await terminal.run(retry.command('GROUP').replace('GROUP', group));
  expect(saved).toEqual({ ada: ['active'], bob: ['trial'] });
  await finish({ ada: ['active', 'past_due'], bob: ['trial', 'past_due'] });
});

test('a replay runs every message again in order, and closes the dead letter', async () => {
  const { ptk, terminal, deployedAt, saved, publish, finish } = await pauseAndFix(
    { ...refusing, failsOn: 'trial' },
    [
      { key: 'order-17', customer: 'ada', status: 'past_due' },
      { key: 'order-18', customer: 'ada', status: 'active' },
      { key: 'order-19', customer: 'bob', status: 'trial' },
    ],
  );
  await publish({ key: 'order-20', customer: 'bob', status: 'active' });

  await terminal.run(
    confirmed(guide('Replay').block('sh')).replaceAll('2026-01-31T09:30:00Z', deployedAt),
  );
  await terminal.run(guide('Resume blocked streams').block('sh'));
  expect(saved).toEqual({ ada: ['active'] });
  await finish({ ada: ['active', 'past_due', 'active'], bob: ['trial', 'active'] });
  expect(await ptk.deadLetters.count()).toBe(0);
});
