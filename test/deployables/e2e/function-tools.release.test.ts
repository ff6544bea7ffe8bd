import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runInProcess } from '../../support/processes/command.ts';
import { type Answer, numbered, sinkFunctions } from '../support/sink-functions.ts';

const { deployed, emulator, environment, waitingKeys, backlog, connectedAnew } = sinkFunctions();
const command = (...words: string[]) => runInProcess(words, environment());
const letters = 'ptk-route-billing-dead-letter';

const route = (answer: Answer, variables = {}) =>
  deployed(
    'route',
    answer,
    { DEAD_LETTER_TOPIC: letters, DEDUP_LEASE_MS: '70000', ...variables },
    {
      isOrdered: true,
      ackDeadlineSeconds: 70,
      async beforeStart({ pubsub }) {
        await pubsub.createTopic(letters);
        await pubsub.createSubscription(letters, letters);
        await pubsub.subscription('dead').delete();
      },
    },
  );

function doctorWith(outputs: object) {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-doctor-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'outputs.json'), JSON.stringify(outputs));
  return command('doctor', '--terraform', join(folder, 'outputs.json'));
}

test('the tools accept a route with delayed messages, and report a second route and a failing sink', async () => {
  const { ptk, publish, settings } = await route(() => 401, {
    FIFO_MAX_ATTEMPTS: '1',
    FIFO_ON_POISON: 'block',
  });
  const later = { 'ptk-delay-ms': '86400000' };
  await publish('head', { ...numbered('s', 1), ...later });
  await publish('behind', numbered('s', 2));
  await expect.poll(() => backlog('billing')).toBe(0);
  expect.soft((await ptk.stats()).subscriptions).toMatchObject([{ oldestWaitMs: 0 }]);
  await publish('first', later, 'order');
  await publish('second', {}, 'order');
  await expect.poll(() => backlog('billing')).toBe(0);
  const healthy = [0, expect.stringContaining('nothing is wrong')];
  for (const words of [['status'], ['doctor'], ['doctor', '--subscription', 'billing']])
    expect.soft(await command(...words)).toEqual(healthy);
  expect.soft(await doctorWith({ 'route-billing': settings })).toEqual(healthy);
  expect.soft((await ptk.stats()).subscriptions).toMatchObject([{ oldestWaitMs: 0 }]);

  const mail = { ...settings, CONSUMER: 'mail', SUBSCRIPTION: 'mail' };
  expect
    .soft(await doctorWith({ 'route-billing': settings, 'route-mail': mail }))
    .toEqual([1, expect.stringContaining('subscription mail: it does not exist')]);

  await publish('denied', numbered('t', 1));
  await expect.poll(async () => (await ptk.streams.status('billing', 't')).state).toBe('blocked');
  for (const words of [['status'], ['doctor'], ['streams', 'blocked'], ['message', 'denied']])
    expect.soft((await command(...words))[1]).toMatch(/SinkError \(HTTP_401\)\n.*SINK_AUDIENCE/);
});

test("doctor finds a route's queue without variables", async () => {
  const { settings, sweep } = await route(() => 204);
  const queue = settings.TASK_QUEUES;
  const url = `http://${emulator().tasks.address}/v2/${queue}`;
  const reports = (state: string) =>
    expect.stringContaining(`retry queue ${queue}: it is ${state}`);
  await sweep();
  await expect.poll(() => command('doctor')).toEqual([0, reports('running')]);
  await fetch(`${url}:pause`, { method: 'POST' });
  expect(await command('doctor')).toEqual([1, reports('paused')]);
  await fetch(url, { method: 'DELETE' });
  expect(await command('doctor')).toEqual([1, reports('missing')]);
});

test('only the copies of resolved dead letters leave the subscription that the alert reads', async () => {
  const { ptk, publish, sweep } = await route((key, earlier) =>
    key === 'repaired' && earlier > 0 ? 204 : 422,
  );
  const waiting = () => [...new Set(waitingKeys(letters))].sort();
  for (const key of ['repaired', 'broken', 'discarded']) await publish(key);
  await ptk.pubsub.topic(letters).publishMessage({
    attributes: { 'ptk-key': 'forwarded', CloudPubSubDeadLetterSourceSubscription: 'billing' },
  });
  await expect.poll(waiting).toHaveLength(4);
  expect
    .soft((await command('dead-letters', 'groups'))[1])
    .toContain('HTTP_422: The sink rejected');

  await command('dead-letters', 'discard', '--key', 'discarded', '--yes');
  expect(waiting()).toEqual(['broken', 'forwarded', 'repaired']);

  await ptk.deadLetters.retry({});
  await expect
    .poll(async () => (await sweep()) && ptk.deadLetters.count({ state: 'retrying' }))
    .toBe(0);
  await sweep();
  expect(waiting()).toEqual(['broken', 'forwarded']);
});

test("a redrive runs a function's refused message as a retry, and its copy stays until that has succeeded", async () => {
  const { publish, keys, sweep } = await route((_, earlier) => (earlier === 0 ? 422 : 204));
  await publish('refused', {}, 'order');
  await expect.poll(() => backlog('billing')).toBe(0);
  // Without sweeps, nothing would run the retry.
  await sweep();
  const redrive = (...flags: string[]) =>
    command('redrive', '--subscription', letters, '--as', 'accept-new', '--yes', ...flags);
  await expect.poll(async () => (await redrive('--dry-run'))[1]).toContain('as a retry');
  const [, output] = await redrive();
  expect(output).toMatch(/as a retry in billing.*"accepted":1,"kept":0,"left":0/s);
  expect(backlog(letters)).toBeGreaterThan(0);
  await expect.poll(async () => (await sweep()) && backlog(letters)).toBe(0);
  expect(keys()).toEqual(['refused', 'refused']);
});

test('a pause fails for push endpoints that do not follow it, and doctor expects no keys of the delay function', async () => {
  const ptk = await connectedAnew({ create: true });
  const { pubsub } = ptk;
  await pubsub.createTopic('orders');
  for (const name of ['ptk-delay', 'ptk-dedup', 'other'])
    await pubsub.createSubscription('orders', name, {
      ackDeadlineSeconds: name === 'other' ? 60 : 120,
      retryPolicy: { minimumBackoff: { seconds: 10 } },
      pushConfig: {
        pushEndpoint: 'http://127.0.0.1:1/',
        oidcToken: { serviceAccountEmail: `${name}-invoker@p.iam.gserviceaccount.com` },
      },
    });
  expect
    .soft(await command('doctor'))
    .toEqual([0, expect.stringContaining('subscription ptk-delay')]);
  await ptk.subscribe('audit', () => {});
  for (const name of ['ptk-delay', 'ptk-dedup'])
    await expect(command('subscriptions', 'pause', name)).rejects.toThrow('cannot be paused');
  expect(await command('subscriptions', 'pause', 'other')).toEqual([
    0,
    expect.stringContaining('stored for workers that start'),
  ]);
  await pubsub.createSubscription('orders', 'own-dedup', { pushEndpoint: 'http://127.0.0.1:1/' });
  expect(await command('subscriptions', 'pause', 'own-dedup')).toEqual([
    1,
    expect.stringContaining('may keep delivering'),
  ]);
});
