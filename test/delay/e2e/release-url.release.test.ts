import { PubSub } from '@google-cloud/pubsub';
import type { CloudTasksClient } from '@google-cloud/tasks';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createIdentity } from '../../../src/emulator/core/oidc.ts';
import { realTime } from '../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { type Inbox, listenTo } from '../../support/clients/received.ts';
import {
  type Deployed,
  post,
  startAppEngine,
  startFunction,
} from '../../support/processes/deployables.ts';
import { longAckDeadline, untilAcked } from '../../support/servers/backend.ts';

const projectId = 'ptk-release-url';
const queue = `projects/${projectId}/locations/local/queues/q`;
const account = `tasks@${projectId}.iam.gserviceaccount.com`;
let emulator: Emulator;
let pubsub: PubSub;
let delay: Deployed;
let release: Deployed;
let url: string;
let tasks: CloudTasksClient;
let final: Inbox;
/** How far the emulator's clock, which dates the tokens, is behind real time. */
let behindMs = 0;

beforeAll(async () => {
  const time = realTime();
  // No `appEngineUrl`: a task that went to App Engine would never arrive.
  emulator = await startEmulator({ time: { ...time, nowMs: () => time.nowMs() - behindMs } });
  const port = String(await freePort());
  url = `http://127.0.0.1:${port}`;
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    FINAL_TOPIC: 'final',
    TASK_QUEUES: queue,
    DELAY_HOLD_MS: '0',
  };
  const byUrl = { ...env, RELEASE_URL: url, RELEASE_ACCOUNT: account };
  [delay, release] = await Promise.all([
    startFunction('delay', byUrl),
    startAppEngine({ ...byUrl, PORT: port }),
  ]);
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  await Promise.all([pubsub.createTopic('source'), pubsub.createTopic('final')]);
  final = await listenTo(pubsub, 'final');
  await pubsub
    .topic('source')
    .createSubscription('source', { pushConfig: { pushEndpoint: delay.url }, ...longAckDeadline });
  tasks = cloudTasksClient(projectId, emulator.tasks.address);
  await tasks.createQueue({
    parent: queue.slice(0, queue.indexOf('/queues/')),
    queue: { name: queue },
  });
});

afterAll(async () => {
  await Promise.all([delay.kill(), release.kill(), final.close(), tasks.close()]);
  await pubsub.close();
  await emulator.close();
});

const body = JSON.stringify({
  v: 1,
  source: 's',
  key: 'k',
  instruction: 'after 1',
  hop: 1,
  dueAtMs: 1,
  scheduledForMs: 1,
  message: { data: 'eA==', attributes: {} },
});
const call = (headers: Record<string, string>) =>
  post(`${url}/tasks/release`, undefined, { raw: body, headers });
const byTask = { 'x-cloudtasks-queuename': 'q', 'x-cloudtasks-taskname': 't' };
const claims = () => ({ audience: url, email: account });
const encoded = (part: object) => Buffer.from(JSON.stringify(part)).toString('base64url');

/** A token whose claims were changed after it was signed. */
async function tamperedToken(more: object): Promise<string> {
  const [header, payload = '', signature] = (await emulator.identity.token(claims())).split('.');
  const claimed = JSON.parse(Buffer.from(payload, 'base64url').toString());
  return [header, encoded({ ...claimed, ...more }), signature].join('.');
}

/** A token that was issued `agoMs` ago. */
async function tokenIssuedAgo(agoMs: number): Promise<string> {
  behindMs = agoMs;
  return emulator.identity.token(claims()).finally(() => {
    behindMs = 0;
  });
}

/** An unsigned token, with the algorithm `none`. */
async function unsignedToken(): Promise<string> {
  const [, payload] = (await emulator.identity.token(claims())).split('.');
  return `${encoded({ alg: 'none', typ: 'JWT' })}.${payload}.`;
}

describe('a release that tasks call by its URL', () => {
  test('publishes the message of an authenticated task when due, and not before', async () => {
    await tasks.pauseQueue({ name: queue });
    const dueAtMs = Date.now() + 700;
    const attributes = { 'ptk-deliver-at': new Date(dueAtMs).toISOString(), 'ptk-key': 'k1' };
    await pubsub.topic('source').publishMessage({ data: Buffer.from('a'), attributes });
    await expect
      .poll(() => emulator.tasks.pending().map((task) => task.url))
      .toEqual([`${url}/tasks/release`]);
    await tasks.resumeQueue({ name: queue });
    const [released] = await final.count(1);
    expect(released?.received).toBeGreaterThanOrEqual(dueAtMs);
    expect(released).toMatchObject({
      data: Buffer.from('a'),
      attributes: { 'ptk-key': 'k1', 'ptk-delay-count': '1' },
    });
    await expect.poll(() => emulator.tasks.pending()).toEqual([]);
  });

  test.each<[string, () => Promise<string> | undefined, string, RegExp?]>([
    ['no token', () => undefined, 'header'],
    ['a malformed token', async () => 'x', 'token', /segments/],
    [
      'a token for another audience',
      () => emulator.identity.token({ ...claims(), audience: 'https://other' }),
      'token',
      /audience/,
    ],
    [
      'a token of another account',
      () => emulator.identity.token({ ...claims(), email: 'other@x.y' }),
      'token',
      /^the token belongs to other@x\.y; expected/,
    ],
    [
      'a token that another key signed',
      () => createIdentity(realTime()).token(claims()),
      'token',
      /No pem found/,
    ],
    ['a token that was changed', () => tamperedToken({ sub: '1' }), 'token', /signature/],
    [
      'a token of another issuer',
      () => tamperedToken({ iss: 'https://example.com' }),
      'token',
      /signature/,
    ],
    ['an expired token', () => tokenIssuedAgo(65 * 60_000 + 1_000), 'token', /too late/],
    ['a token without a signature', unsignedToken, 'token', /has no signature/],
  ])(
    'rejects a call with %s: 403, a logged reason, and no publish',
    async (_, tokenOf, reason, detail) => {
      const [before, published] = [release.log.length, final.messages.length];
      const token = await tokenOf();
      expect(
        await call({ ...byTask, ...(token !== undefined && { authorization: `Bearer ${token}` }) }),
      ).toBe(403);
      // Log lines about an earlier release may still arrive, so only rejections are compared.
      const refusals = () =>
        release.log.slice(before).filter(({ message }) => String(message).includes('rejected'));
      const lines = () =>
        refusals().map(({ severity, message, reason }) => [severity, reason ?? message]);
      const refused = ['INFO', reason];
      await expect
        .poll(lines)
        .toEqual([...(detail ? [['WARNING', expect.stringMatching(detail)]] : []), refused]);
      expect(final.messages.length).toBe(published);
    },
  );

  test('rejects App Engine task headers, which any caller could set here', async () => {
    const token = await emulator.identity.token(claims());
    const appEngine = { 'x-appengine-queuename': 'q', 'x-appengine-taskname': 't' };
    expect([
      await call(appEngine),
      await call({ ...appEngine, authorization: `Bearer ${token}` }),
    ]).toEqual([403, 403]);
  });

  test('rejects a call from another queue', async () => {
    const token = await emulator.identity.token(claims());
    expect(
      await call({ ...byTask, 'x-cloudtasks-queuename': 'r', authorization: `Bearer ${token}` }),
    ).toBe(403);
  });

  test('accepts a token that expired within the clock tolerance, and publishes a repeat once', async () => {
    const before = final.messages.length;
    const authorization = `Bearer ${await tokenIssuedAgo(64 * 60_000)}`;
    expect([
      await call({ ...byTask, authorization }),
      await call({ ...byTask, authorization }),
    ]).toEqual([200, 200]);
    await final.count(before + 1);
    await untilAcked(emulator, projectId, 'final-test');
    expect(final.messages.slice(before).map(({ data }) => data.toString())).toEqual(['x']);
  });
});
