import { expect, onTestFinished, test, vi } from 'vitest';
import type { Finding } from '../../../src/cli/doctor/facts.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import * as consumerUse from '../../../src/operator/erase/consumer-use.ts';
import { minute, openStage, type Stage } from '../../support/setups/incident-setup.ts';
import { control, day, failing, large, marked, secret } from '../support/erase-setup.ts';
import { placesWith, rawRecordsOf, recordsWith } from '../support/raw-database.ts';

const findingsOf = async ({ json }: Stage, consumer: string): Promise<Finding[]> =>
  (await json('doctor')).doctor.findings.filter((one: Finding) => one.consumer === consumer);

/**
 * Sets up two stopped consumers, each with every kind of record that a consumer can store. The name
 * of one is a prefix of the other's.
 */
async function stopped(agoMs: number) {
  const stage = await openStage(agoMs);
  const old = await stage.start({ errorDetails: true });
  for (const [name, marker] of [
    ['retired', secret],
    ['retired-not', control],
  ] as const) {
    await old.subscribe(
      name,
      (message) =>
        message.key === 'waits'
          ? retry({ delayMs: day })
          : message.key === 'dead'
            ? deadLetter('refused', marker)
            : failing(message),
      { topic: `${marker}-topic`.toLowerCase(), retry: { attempts: 1 } },
    );
    await old.publish(`${marker}-topic`.toLowerCase(), [
      ...['waits', 'dead'].map((key) => marked(marker, { key, text: large(marker) })),
      ...['a', 'b'].map((key) => ({ key, text: marker, stream: marker.toLowerCase() })),
    ]);
  }
  await old.settled();
  await old.close();
  const ptk = await stage.start();
  await stage.catchUp();
  return { stage, ptk };
}

test('doctor prints one command for a retired consumer, which deletes all of it and nothing else', async () => {
  const { stage, ptk } = await stopped(20 * minute);
  await ptk.subscriptions.pause('retired');
  await ptk.pubsub.subscription('retired').delete();
  expect(await placesWith(ptk, secret)).toEqual([
    'cursors',
    'dead_letters',
    'dedup',
    'parked',
    'payloads',
    'retries',
  ]);
  const [before, kept] = [await rawRecordsOf(ptk), await recordsWith(ptk, control)];
  const findings = await findingsOf(stage, 'retired');
  expect(findings.map(({ command }) => command)).toEqual([
    'npx pubsub-toolkit consumer remove --yes retired',
  ]);
  expect(JSON.stringify(await findingsOf(stage, 'retired-not'))).not.toContain('consumer remove');

  expect(await stage.cli('consumer', 'remove', 'retired')).toEqual({
    code: 0,
    text: expect.stringMatching(/parked messages: 2.*Add --yes/s),
  });
  expect(await rawRecordsOf(ptk)).toEqual(before);

  await stage.run(findings[0]?.command ?? '');
  expect([await placesWith(ptk, secret), await recordsWith(ptk, control)]).toEqual([[], kept]);
  expect(
    (await rawRecordsOf(ptk)).filter(({ text }) => /retired(?!-not)/.test(text)),
  ).toMatchObject([{ place: 'dead_letters', text: expect.stringContaining('state closed') }]);
  expect(await findingsOf(stage, 'retired')).toEqual([]);
  expect(await stage.cli('consumer', 'remove', 'retired', '--yes')).toEqual({
    code: 0,
    text: expect.stringContaining('holds nothing of consumer retired'),
  });
});

test.each([
  ['subscription', 20 * minute],
  ['worker', 0],
])('a consumer with a %s is removed only with --force', async (kind, agoMs) => {
  const { stage, ptk } = await stopped(agoMs);
  if (kind === 'worker') await ptk.pubsub.subscription('retired').delete();
  const before = await rawRecordsOf(ptk);
  const { code, text } = await stage.cli('consumer', 'remove', 'retired', '--yes', '--json');
  expect([code, JSON.parse(text).consumerRemove]).toMatchObject([
    1,
    { isRefused: true, obstacles: [{ kind, subscription: 'retired' }] },
  ]);
  expect(await rawRecordsOf(ptk)).toEqual(before);
  expect((await stage.cli('consumer', 'remove', 'retired', '--yes', '--force')).code).toBe(0);
  expect(await placesWith(ptk, secret)).toEqual([]);
});

test('a worker that starts after the check for use keeps its messages', async () => {
  const stage = await openStage(minute);
  const ptk = await stage.start();
  await ptk.publish('orders', { key: 'before', text: 'before' });
  const handled: string[] = [];
  stage.provider.isDown = true;
  let stored: unknown;
  const { readConsumerUse } = consumerUse;
  const check = vi.spyOn(consumerUse, 'readConsumerUse');
  onTestFinished(() => check.mockRestore());
  check.mockImplementationOnce(async (...call) => {
    const unused = await readConsumerUse(...call);
    await stage.catchUp();
    await ptk.subscribe(
      'legacy',
      ({ key }) => (stage.provider.isDown ? retry({ delayMs: day }) : void handled.push(key)),
      { topic: 'orders', consumer: 'crm' },
    );
    await ptk.publish('orders', [
      { key: 'plain', text: large(secret) },
      ...['first', 'second'].map((key) => ({ key, text: key, stream: 'account' })),
    ]);
    await ptk.settled();
    stored = await rawRecordsOf(ptk);
    return unused;
  });

  const { code, text } = await stage.cli('consumer', 'remove', 'crm', '--yes');
  expect([code, text]).toEqual([1, expect.stringContaining('used while this command ran')]);
  expect(await rawRecordsOf(ptk)).toEqual(stored);
  expect((await stage.json('consumer', 'remove', 'crm', '--yes')).consumerRemove).toMatchObject({
    isRefused: true,
  });
  stage.provider.isDown = false;
  await stage.advance(day + minute);
  await ptk.settled();
  expect(handled.toSorted()).toEqual(['first', 'plain', 'second']);
});

test('a renamed subscription of the same consumer is not reported as retired', async () => {
  const { stage, ptk } = await stopped(20 * minute);
  await ptk.pubsub.subscription('retired').delete();
  const topic = `${secret}-topic`.toLowerCase();
  await (await ptk.subscribe('successor', failing, { topic, consumer: 'retired' })).close();
  const commands = (await findingsOf(stage, 'retired')).map(({ command }) => command).join();
  expect([commands.includes('streams resume'), commands.includes('consumer remove')]).toEqual([
    true,
    false,
  ]);
});

test("with --yes, a subscription's name removes nothing and leads to its consumer", async () => {
  const stage = await openStage(0);
  await (await stage.service({ consumer: 'ledger' })).close();
  const { text } = await stage.cli('consumer', 'remove', 'billing', '--yes', '--force');
  expect(text).toMatch(/pass the consumer's name, ledger.\nNothing was changed.$/);
});

test("the toolkit's own consumers cannot be removed", async () => {
  const stage = await openStage(0);
  await (await stage.start()).subscribe('billing', () => {});
  await expect(stage.cli('consumer', 'remove', 'ptk-release', '--yes', '--force')).rejects.toThrow(
    'own consumer',
  );
});
