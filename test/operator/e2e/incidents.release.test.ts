/**
 * For each incident, `doctor` without flags, the other commands and the console must name the same
 * cause, and the fix that they offer must take effect once. In `test:search`, each incident runs
 * both with a shared database and with separate publisher and subscriber databases. With separate
 * databases, only the tools on the publisher's database can see unsent messages.
 */

import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Finding } from '../../../src/cli/doctor/facts.ts';
import { reasonSentence } from '../../../src/operator/dead-letters/explanations.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import type { Cause, Diagnosis } from '../../../src/shared/core/diagnosis.ts';
import type { PlainPage } from '../../support/clients/plain-page.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { dropSchemas } from '../../support/databases/postgres-schemas.ts';
import { userData } from '../../support/databases/user-data.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { queueOf } from '../../support/setups/connected.ts';
import {
  type Databases,
  minute,
  openStage,
  type Stage,
  type Tools,
} from '../../support/setups/incident-setup.ts';

// Even in the run on Firestore, a publisher with its own database creates a Postgres schema.
afterAll(dropSchemas);

const stream = "order 17's";
const ways = ['command', 'button'] as const;
type Way = (typeof ways)[number];
const error = 'ECONNREFUSED';

/**
 * Chooses the databases for one of the two variants of an incident. One variant uses separate
 * databases when the subscriber is on Firestore, and the other when it is on Postgres.
 */
const databasesOf = (isFirstVariant: boolean): Databases =>
  isFirstVariant === onPostgres ? 'shared' : 'separate';

/**
 * The findings of `doctor`. On an emulator, `doctor` also checks subscriptions that are not
 * registered in its database. For a publisher with its own database, those subscriptions belong to
 * another service, so their findings are left out.
 */
async function findingsOf({ json, hasSubscriber }: Tools): Promise<readonly Finding[]> {
  const findings: Finding[] = (await json('doctor')).doctor.findings;
  const foreign = hasSubscriber ? [] : ['subscription billing', 'dead letters in dead-letters'];
  return findings.filter(({ what }) => !foreign.includes(what));
}
const textOf = (page: PlainPage) => page.texts('main').join();

/**
 * Expects that the commands and the console all report this cause for the message.
 * @returns the only finding of `doctor`, and the console page of the message or its stream
 */
async function agreed(
  tools: Tools,
  cause: Cause,
  key: string,
  { isInStream = false, hasError = false } = {},
) {
  const { json, cli, page } = tools;
  const findings = await findingsOf(tools);
  expect(findings.map(({ diagnosis, why }) => diagnosis?.cause ?? why)).toEqual([cause]);
  const [finding] = findings as [Finding];
  const same = { cause, summary: finding.why, action: finding.diagnosis?.action };
  const essence = ({ cause, summary, action }: Diagnosis) => ({ cause, summary, action });

  expect((await json('status')).status.findings).toMatchObject([
    { why: finding.why, command: finding.command },
  ]);
  const { lives } = (await json('message', key)).message;
  expect(lives.map(({ diagnosis }: { diagnosis: Diagnosis }) => essence(diagnosis))).toEqual([
    same,
  ]);
  if (isInStream)
    expect(essence((await json('streams', 'status', stream)).fifo.streams[0].diagnosis)).toEqual(
      same,
    );

  const own = await page(
    isInStream
      ? `stream?${new URLSearchParams({ stream, consumer: 'billing' })}`
      : `message?key=${key}`,
  );
  const printed = await Promise.all([
    cli('doctor'),
    cli('message', key),
    ...(isInStream ? [cli('streams', 'status', stream)] : []),
  ]);
  for (const text of [...printed.map(({ text }) => text), textOf(await page('')), textOf(own)]) {
    expect(text).toContain(finding.why);
    if (hasError) expect(text).toContain(error);
  }
  expect(printed[0].code).toBe(1);
  return { finding, page: own };
}

/**
 * Applies a fix by command or by console button, as `way` says, and waits until it has worked. Then
 * applies it again in both ways, which must do no harm.
 */
async function fixed(
  stage: Stage,
  way: Way,
  fixes: Record<Way, () => Promise<unknown>>,
  isDone: () => unknown,
) {
  await stage.beforeFix();
  await fixes[way]();
  await until(stage, isDone);
  for (const again of ways) await fixes[again]();
}

const fixesOf = (
  { run }: Tools,
  { finding, page }: Awaited<ReturnType<typeof agreed>>,
  label: string,
) => {
  const form = page.formOf(label);
  return { command: () => run(finding.command), button: () => page.submit(form) };
};

const until = ({ catchUp }: Stage, isDone: () => unknown) =>
  expect.poll(() => catchUp().then(isDone)).toBeTruthy();

/**
 * Expects that `doctor` finds no problem and that the handlers have made exactly these writes, also
 * an hour later, when every back-off and delay has ended.
 */
async function endsWith(stage: Stage, effects: readonly string[]) {
  await stage.catchUp();
  expect([stage.effects, await findingsOf(stage), (await stage.cli('doctor')).code]).toEqual([
    effects,
    [],
    0,
  ]);
  if (stage.isSeparate) expect(await findingsOf(stage.atPublisher)).toEqual([]);
  await stage.time.advance(61 * minute);
  expect(stage.effects).toEqual(effects);
}

const numbered = (...numbers: readonly number[]) =>
  numbers.map((number) => ({ stream, key: `k${number}`, text: `${number}` }));
const hourly = { minMs: 60 * minute, maxMs: 60 * minute };

const variants = ways.map((way) => [way, databasesOf(way === 'command')] as const);

describe.each(searchSize({ usual: variants.slice(0, 1), search: variants }))(
  'at the subscriber, fixed by the %s, with %s databases',
  (way, databases) => {
    test.each([
      { attempts: 5, cause: 'handler-failed', label: 'Retry now' },
      { attempts: 1, cause: 'attempts-exhausted', label: 'Retry message 1' },
    ] as const)('a handler throws in a stream: $cause', async ({ attempts, cause, label }) => {
      const stage = await openStage(6 * minute, databases);
      const ptk = await stage.service({ retry: { attempts, ...hourly } });
      const publisher = await stage.publisherFor(ptk);
      stage.provider.isDown = true;
      await publisher.publish('orders', numbered(1, 2, 3));
      await ptk.settled();
      await stage.catchUp();
      const told = await agreed(stage, cause, 'k1', { isInStream: true, hasError: true });
      expect((await stage.cli('streams', 'blocked')).text).toContain(
        attempts === 1 ? told.finding.why : 'no stream is blocked',
      );
      expect(told.finding.otherCommands?.map(({ action }) => action)).toEqual(
        attempts === 1 ? ['skip'] : [],
      );
      stage.provider.isDown = false;
      await fixed(stage, way, fixesOf(stage, told, label), () => stage.effects.length >= 3);
      await endsWith(stage, ['1', '2', '3']);
    });

    test('a handler throws without a stream', async () => {
      const stage = await openStage(minute, databases);
      const ptk = await stage.service({ retry: hourly });
      const publisher = await stage.publisherFor(ptk);
      stage.provider.isDown = true;
      await publisher.publish('orders', { key: 'invoice', text: 'invoice' });
      await stage.catchUp();
      const told = await agreed(stage, 'handler-failed', 'invoice', { hasError: true });
      stage.provider.isDown = false;
      await fixed(stage, way, fixesOf(stage, told, 'Retry now'), () => stage.effects.length > 0);
      await endsWith(stage, ['invoice']);
    });

    test('a conflict', async () => {
      const stage = await openStage(minute, databases);
      const ptk = await stage.service();
      const publisher = await stage.publisherFor(ptk);
      for (const text of ['pay 1000', 'pay 100']) {
        await publisher.publish('orders', { key: 'pay', text });
        await ptk.settled();
      }
      await stage.catchUp();
      const finding = await agreedOnLetters(stage, 'conflict', 1, 'pay');
      // The recommended command only lists the dead letters. The operator must decide whether the
      // second message should run too.
      await stage.run(finding.command);
      await ptk.settled();
      expect(stage.effects).toEqual(['pay 1000']);
      const command =
        finding.otherCommands?.find(({ action }) => action === 'retry')?.command ?? '';
      const fixes = { command: () => stage.run(command), button: await retryAllOf(stage) };
      await fixed(stage, way, fixes, () => stage.effects.length > 1);
      await endsWith(stage, ['pay 1000', 'pay 100']);
    });

    // More than the database returns in one page of results.
    const count = 120;

    test(`${count} dead letters`, { timeout: 5 * minute }, async () => {
      const stage = await openStage(minute, databases);
      const ptk = await stage.service({ retry: { attempts: 1 } });
      const publisher = await stage.publisherFor(ptk);
      const texts = Array.from({ length: count }, (_, index) => String(100 + index));
      stage.provider.isDown = true;
      await publisher.publish(
        'orders',
        texts.map((text) => ({ key: text, text })),
      );
      await ptk.settled({ timeoutMs: 4 * minute });
      await stage.catchUp();
      const finding = await agreedOnLetters(stage, 'attempts', count, '100');
      expect(finding.details?.join()).toContain(error);
      stage.provider.isDown = false;
      const fixes = { command: () => stage.run(finding.command), button: await retryAllOf(stage) };
      await fixed(stage, way, fixes, () => stage.effects.length >= count);
      await ptk.settled();
      stage.effects.sort();
      await endsWith(stage, texts);
    });
  },
);

describe.each(variants)(
  'at the publisher, fixed by the %s, with %s databases',
  (way, databases) => {
    test('a publisher is killed after its commit', async () => {
      const stage = await openStage(3 * minute, databases);
      await stage.service({}, { relay: false });
      await diesAfterCommit(stage, { key: 'paid', text: 'paid' });
      await stage.catchUp();
      const told = await agreedAtPublisher(stage, 'unpublished', 'paid');
      await fixed(
        stage,
        way,
        fixesOf(stage.atPublisher, told, 'Publish now'),
        () => stage.effects.length > 0,
      );
      await endsWith(stage, ['paid']);
    });

    test('a delayed message needs no fix if its publisher is killed after the commit', async () => {
      const stage = await openStage(3 * minute, databases);
      await stage.service({}, { relay: false });
      await diesAfterCommit(stage, { key: 'call', text: 'call', delayMs: 30 * minute });
      await stage.catchUp();
      expect(await findingsOf(stage.atPublisher)).toEqual([]);
      await stage.publisherFor(await stage.service());
      expect(stage.effects).toEqual([]);
      await stage.time.advance(61 * minute);
      expect(stage.effects).toEqual(['call']);
    });

    test('a queue is paused, and then purged', async () => {
      const stage = await openStage(4 * minute, databases);
      const name = queueOf(stage.projectId);
      // A process with a relay would release the message without its task.
      const options = { relay: false, ...(stage.publishesOnPostgres && { queues: [name] }) };
      const ptk = await stage.service({}, stage.isSeparate ? {} : options);
      const publisher = await stage.publisherFor(ptk, options);
      const tasks = cloudTasksClient(stage.projectId, stage.emulator.tasks.address);
      onTestFinished(() => tasks.close());
      await publisher.publish('orders', { key: 'call', text: 'call', delayMs: minute });
      await tasks.pauseQueue({ name });
      await stage.catchUp();
      const paused = await agreedAtPublisher(stage, 'queue-stopped', 'call');
      expect(paused.page.forms.map(({ label }) => label)).not.toContain('Due now');
      await tasks.purgeQueue({ name });
      await stage.atPublisher.run(paused.finding.command);
      stage.atPublisher.newConsole();
      const purged = await agreedAtPublisher(stage, 'queue-purged', 'call');
      await fixed(
        stage,
        way,
        fixesOf(stage.atPublisher, purged, 'Recreate task'),
        () => stage.effects.length > 0,
      );
      await endsWith(stage, ['call']);
    });
  },
);

test.each([true, false].map((isInStream) => [isInStream, databasesOf(isInStream)] as const))(
  'a handler hangs (in a stream: %s, %s databases): no tool offers to run or skip it, and a restart runs it once',
  async (isInStream, databases) => {
    const stage = await openStage(22 * minute, databases);
    const [hung, begun] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    onTestFinished(() => hung.resolve());
    const leases = {
      topic: 'orders',
      dedup: { leaseMs: 60 * minute },
      fifo: { leaseMs: 60 * minute, holdMs: 0 },
    };
    const ptk = await stage.start();
    const hang = () => {
      begun.resolve();
      return hung.promise;
    };
    await ptk.subscribe('billing', hang, { ...leases, pull: { closeTimeoutMs: 0 } });
    const publisher = await stage.publisherFor(ptk);
    await publisher.publish('orders', isInStream ? numbered(1, 2) : [{ key: 'k1', text: '1' }]);
    await begun.promise;
    await stage.catchUp();
    await expect.poll(() => findingsOf(stage)).toHaveLength(1);
    const { finding, page } = await agreed(stage, 'handler-hung', 'k1', { isInStream });
    expect([finding.diagnosis?.action, finding.otherCommands]).toEqual(['restart', []]);
    expect(
      page.forms
        .map(({ fields }) => fields.action)
        .filter((action) => /resume|skip|retry|takeOver/.test(action ?? '')),
    ).toEqual([]);
    await stage.run(finding.command);

    await ptk.close();
    await stage.service(leases);
    await stage.time.advance(125 * minute);
    expect(stage.effects).toEqual(isInStream ? ['1', '2'] : ['1']);
  },
);

test('for a lost task of another database, only the publisher’s tools offer a fix, never a skip', async () => {
  const stage = await openStage(25 * minute, 'separate');
  const name = queueOf(stage.projectId);
  const ptk = await stage.service();
  const publisher = await stage.startPublisher({ queues: [name], relay: false });
  const tasks = cloudTasksClient(stage.projectId, stage.emulator.tasks.address);
  onTestFinished(() => tasks.close());
  await publisher.publish(
    'orders',
    numbered(1, 2, 3).map((message) => ({
      ...message,
      ...(message.key === 'k2' && { delayMs: minute }),
    })),
  );
  await tasks.purgeQueue({ name });
  await ptk.settled();
  await stage.catchUp();
  const findings = await findingsOf(stage);
  expect(findings).toMatchObject([{ diagnosis: { cause: 'publisher-unseen', sequence: 2 } }]);
  for (const text of [
    (await stage.cli('doctor')).text,
    (await stage.cli('status')).text,
    (await stage.cli('streams', 'status', stream)).text,
    textOf(await stage.page(`stream?${new URLSearchParams({ stream, consumer: 'billing' })}`)),
  ]) {
    expect(text).toContain(findings[0]?.why);
    expect(text).not.toMatch(/streams skip|Skip message 2/);
  }
  expect(stage.effects).toEqual(['1']);
  for (const more of [[], ['--stream', stream]])
    expect((await stage.json('message', 'k3', ...more)).message.lives).toMatchObject([
      { consumer: 'billing', stream, sequence: 3, diagnosis: { behind: { sequence: 2 } } },
    ]);

  const purged = await agreed(stage.atPublisher, 'queue-purged', 'k2');
  await stage.startPublisher({ queues: [name] });
  await fixed(
    stage,
    'command',
    fixesOf(stage.atPublisher, purged, 'Recreate task'),
    () => stage.effects.length >= 3,
  );
  await endsWith(stage, ['1', '2', '3']);
});

test('a service that has stopped is a finding until its subscription is deleted, and a subscription narrows doctor', async () => {
  const stage = await openStage(20 * minute);
  const ptk = await stage.start();
  await ptk.subscribe('shipping', () => {}, { topic: 'orders' });
  const stopped = await stage.service();
  await stopped.settled();
  await stopped.close();
  await stage.catchUp();
  await expect.poll(() => findingsOf(stage)).toMatchObject([{ what: 'service of billing' }]);
  expect((await stage.cli('status')).text.split('\n').slice(2, 5)).toEqual([
    'subscription  topic   running  retrying  parked  delayed  dead letters  blocked  backlog  oldest  rate  wait  last handled  service last seen',
    expect.stringMatching(/^billing {7}orders( +0){7} +- +0 +- +- {2}\d+m ago \(down\)$/),
    expect.stringMatching(/^shipping .*\(up\)$/),
  ]);
  expect((await stage.json('doctor', '--consumer', 'shipping')).doctor.findings).toEqual([]);
  expect((await stage.json('doctor', '--subscription', 'shipping')).doctor.findings).toEqual([]);
  await ptk.pubsub.subscription('billing').delete();
  expect(await findingsOf(stage)).toEqual([]);
});

test('message --retry names the consumers at which a message is failing, and an unknown key exits with 1', async () => {
  const stage = await openStage(minute);
  const ptk = await stage.service({ retry: hourly });
  await ptk.subscribe('shipping', stage.charge, { topic: 'orders', retry: hourly });
  stage.provider.isDown = true;
  await ptk.publish('orders', { key: 'invoice', text: 'invoice' });
  await stage.catchUp();
  await expect(stage.cli('message', 'invoice', '--retry')).rejects.toThrow(
    '(billing, shipping): pass --consumer',
  );
  expect(await stage.cli('message', 'typo')).toEqual({
    code: 1,
    text: expect.stringContaining('Nothing is stored under typo'),
  });
  expect(await stage.cli('message', 'typo', '--retry')).toEqual({
    code: 1,
    text: expect.stringMatching(/^refused/),
  });
});

/**
 * Simulates a publisher that is killed right after its commit: the message is in the outbox, and
 * was not published.
 */
async function diesAfterCommit(stage: Stage, message: Outgoing & { readonly key: string }) {
  const publisher = await stage.startPublisher({ relay: false });
  await userData(publisher, stage.publishesOnPostgres).transaction((transaction) =>
    publisher.publish('orders', message, { transaction }),
  );
  await publisher.close();
}

/** With separate databases, the subscriber's tools know nothing of a message that was not sent. */
async function agreedAtPublisher(stage: Stage, cause: Cause, key: string) {
  if (stage.isSeparate)
    expect(await stage.cli('message', key)).toEqual({
      code: 1,
      text: expect.stringContaining(`Nothing is stored under ${key}`),
    });
  return agreed(stage.atPublisher, cause, key);
}

async function agreedOnLetters(
  stage: Stage,
  reason: 'conflict' | 'attempts',
  count: number,
  key: string,
): Promise<Finding> {
  const { json, page } = stage;
  const findings = await findingsOf(stage);
  expect(findings).toMatchObject([
    { what: 'dead letters of billing', deadLetters: { reason, count } },
  ]);
  expect((await json('status')).status).toMatchObject({
    findings,
    subscriptions: [{ name: 'billing', deadLetters: { count } }],
  });
  expect((await json('dead-letters', 'groups')).deadLetters.groups).toMatchObject([
    { reason, count },
  ]);
  const [{ diagnosis }] = (await json('message', key)).message.lives;
  expect(diagnosis).toMatchObject({ cause: 'dead-letter', deadLetter: { reason } });
  expect(textOf(await page(`message?key=${key}`))).toContain(diagnosis.summary);
  expect(textOf(await page(''))).toContain(`Dead letters: ${count}`);
  for (const text of [textOf(await page('dead-letters')), findings[0]?.why])
    expect(text).toContain(reasonSentence(reason));
  return findings[0] as Finding;
}

/**
 * Clicks "Retry all" on the only group of dead letters.
 * @returns a function that submits the confirmation form
 */
async function retryAllOf({ page }: Stage) {
  const groups = await page('dead-letters');
  const asked = await groups.submit(groups.formOf('Retry all'));
  const confirmation = asked.formOf('Confirm: Retry all');
  return () => asked.submit(confirmation);
}
