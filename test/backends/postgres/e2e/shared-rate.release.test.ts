/**
 * Four workers share a rate through a rolling deployment.
 *
 * Real: Postgres and the worker processes. Emulated: Pub/Sub.
 */

import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../../src/entry/emulator.ts';
import { pubsubClient } from '../../../support/clients/targets.ts';
import { startNode } from '../../../support/processes/node-process.ts';
import { mostWithin } from '../../../support/time/most-within.ts';
import { hangMs, until } from '../../../support/time/until.ts';
import { watchedPostgres } from '../support/postgres-watched.ts';
import type { Plan, Report } from '../support/rate-worker.ts';
import { buildOf, startCommand } from '../support/upgrade/fleet.ts';

const projectId = 'shop';
const perSecond = 20;
/** The number of unhandled messages that the test keeps up until the deployment has ended. */
const backlog = 120;

/** Resolves once the worker has subscribed. */
async function startWorker(plan: Plan, env: Readonly<Record<string, string>>) {
  const args = [join(import.meta.dirname, '../support/rate-worker.ts'), JSON.stringify(plan)];
  const startsMs: number[] = [];
  let isReady = false;
  const { child, ended } = startNode({ args, env }, (line) => {
    if (!line.startsWith('{"said"')) return console.log(line);
    const report: Report = JSON.parse(line);
    if (report.said === 'start') startsMs.push(report.atMs);
    else isReady = true;
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  await until('a worker has subscribed', () => {
    if (child.exitCode !== null) throw new Error('a worker has ended');
    return isReady;
  });
  return {
    startsMs,
    end(signal: NodeJS.Signals) {
      child.kill(signal);
      return ended;
    },
  };
}

test('four workers keep to a shared rate while they are replaced, and handle every message once', {
  timeout: 600_000,
}, async () => {
  const database = await watchedPostgres();
  const { owner } = database;
  const emulator = await startEmulator();
  const pubsub = pubsubClient({ name: 'embedded', address: emulator.pubsub.address }, projectId);
  onTestFinished(() => pubsub.close().finally(emulator.close));
  const [topic] = await pubsub.createTopic('orders');
  const [subscription] = await topic.createSubscription('orders');
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    METADATA_SERVER_DETECTION: 'none',
  };
  await startCommand('current', 'migrate', { ...env, DATABASE_URL: database.ownerUrl }).done;
  await owner.query('CREATE TABLE handled (key text)');
  await database.grant();

  const keys: string[] = [];
  const handled = async (): Promise<string[]> =>
    (await owner.query('SELECT key FROM handled')).rows.map(({ key }) => key);
  const publishOne = () => {
    const key = `order-${keys.length}`;
    keys.push(key);
    return topic.publishMessage({ data: Buffer.from(key), attributes: { 'ptk-key': key } });
  };
  const feedUntil = (what: string, condition: () => boolean) => {
    const feed = async () => {
      const length = (await handled()).length + backlog - keys.length;
      await Promise.all(Array.from({ length }, publishOne));
      return condition();
    };
    return until(what, feed, hangMs, 100);
  };

  const workers: Awaited<ReturnType<typeof startWorker>>[] = [];
  const plan = { build: buildOf('current'), url: database.serviceUrl, perSecond };
  const addWorkers = async (length: number) => {
    const starting = Array.from({ length }, () => startWorker(plan, env));
    const added: typeof workers = [];
    const all = Promise.all(starting.map(async (worker) => added.push(await worker)));
    await Promise.all([all, feedUntil('the workers have started', () => added.length === length)]);
    workers.push(...added);
    await feedUntil('each new worker has started a call', () =>
      added.every(({ startsMs }) => startsMs.length > 0),
    );
    return added;
  };

  const old = await addWorkers(4);
  for (const [index, worker] of old.entries()) {
    await addWorkers(1);
    if (index === 1) await worker.end('SIGKILL');
    else expect(await worker.end('SIGTERM')).toEqual({ code: 0, signal: null });
  }
  // Redelivers the messages of the killed worker, which saves the wait for their ack deadline.
  await subscription.seek(new Date(1_000));
  const isComplete = async () => new Set(await handled()).size === keys.length;
  // A timeout is ignored here, because the assertion below shows what is missing.
  await until('every message is handled', isComplete, hangMs, 200).catch(() => {});
  await Promise.all(workers.map(({ end }) => end('SIGTERM')));

  const startsMs = workers.flatMap((worker) => worker.startsMs);
  const most = mostWithin(10_000, startsMs);
  const seconds = (Math.max(...startsMs) - Math.min(...startsMs)) / 1_000;
  const reached = (startsMs.length / seconds).toFixed(1);
  console.log(`${startsMs.length} calls, ${reached} a second, at most ${most} in ten seconds`);
  expect(most).toBeLessThanOrEqual(11 * perSecond);
  expect((await handled()).sort()).toEqual(keys.sort());
});
