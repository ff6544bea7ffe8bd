import { request } from 'node:http';
import express from 'express';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { consoleHandler } from '../../../src/console/console.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { fetchPage, pageSaying } from '../../support/clients/plain-page.ts';
import { connections } from '../../support/setups/connected.ts';
import {
  consoleDatabase,
  keptActions,
  serve,
  startConsole,
} from '../../support/setups/running-console.ts';
import { namesOf, populated, writes } from '../support/console-fixtures.ts';

const { connectedAnew, emulator } = connections();

describe('a page of another site', () => {
  test('cannot read the console through DNS rebinding', async () => {
    const { url } = await startConsole({ emulator: emulator(), project: 'shop' });
    const { port } = new URL(url);
    const statusFor = (host: string) =>
      new Promise((resolve, reject) => {
        const asked = request({ host: '127.0.0.1', port, headers: { host } }, (response) =>
          resolve(response.resume().statusCode),
        );
        asked.once('error', reject).end();
      });
    expect([await statusFor('evil.example'), await statusFor(`localhost:${port}`)]).toEqual([
      403, 200,
    ]);
  });

  test.each(['', 'console/', 'console/emulator'])(
    'cannot read the emulator’s /%s through DNS rebinding',
    async (path) => {
      const status = await new Promise((resolve, reject) => {
        const host = `evil.example:${emulator().pubsub.address.split(':')[1]}`;
        request(
          `http://${emulator().pubsub.address}/${path}`,
          { headers: { host } },
          (response) => {
            response.resume();
            resolve(response.statusCode);
          },
        )
          .once('error', reject)
          .end();
      });
      expect(status).toBe(403);
    },
  );
});

describe('in an Express app, read-only and behind a login', () => {
  const start = async () => {
    const ptk = await populated(await connectedAnew({ relay: false }));
    const { lines, log } = keptActions();
    const app = express();
    const login: express.RequestHandler = (asked, response, next) =>
      asked.headers.authorization === 'ada' ? next() : void response.status(401).end('log in');
    const access = () => ({ access: 'read' as const, name: 'ada' });
    app.use(
      '/admin/ptk',
      login,
      consoleHandler({
        emulator: emulator(),
        environment: { GOOGLE_CLOUD_PROJECT: ptk.projectId },
        access,
        log,
        ...consoleDatabase(ptk.projectId),
      }),
    );
    return { ptk, lines, url: await serve(app) };
  };

  test('every page is served under the mount path, only to logged-in users', async () => {
    const { url } = await start();
    const mount = `${url}admin/ptk`;
    for (const path of ['', '/', '/streams', '/look.css'])
      expect((await fetch(mount + path)).status).toBe(401);

    const [seen, left] = [new Set<string>(), [mount]];
    for (let address = left.pop(); address !== undefined; address = left.pop()) {
      const page = await fetchPage(address, { authorization: 'ada' });
      expect([address, page.status]).toEqual([address, 200]);
      for (const { url: link } of page.links) {
        expect(link).toMatch(new RegExp(`^${mount}/`));
        if (!seen.has(link)) left.push(link);
        seen.add(link);
      }
      const forms = page.forms.map(({ fields }) => fields.action ?? '');
      expect(forms.filter((action) => !namesOf('looks').includes(action))).toEqual([]);
    }
    expect(seen.size).toBeGreaterThan(10);
  });

  test('every action that is posted directly gets 403 and changes nothing', async () => {
    const { ptk, url, lines } = await start();
    const before = await writes(ptk);
    const headers = { authorization: 'ada', 'sec-fetch-site': 'same-origin' };
    expect(namesOf('actions')).toContain('fifo.skip');
    for (const action of namesOf('actions')) {
      const body = new URLSearchParams({
        action,
        consumer: 'billing',
        stream: 'order-17',
        number: '2',
        id: 'later',
        at: 'now',
      });
      const response = await fetch(`${url}admin/ptk/stream?stream=order-17`, {
        method: 'POST',
        headers,
        body,
      });
      expect([action, response.status]).toEqual([action, 403]);
    }
    expect(await writes(ptk)).toEqual(before);
    expect(lines).toEqual(
      namesOf('actions').map((action) =>
        expect.objectContaining({ action, user: 'ada', outcome: 'refused' }),
      ),
    );
  });
});

test('without credentials for Google Cloud a page says so, and the app goes on', async () => {
  // google-auth-library reads only `process.env`.
  for (const name of ['HOME', 'CLOUDSDK_CONFIG', 'GOOGLE_APPLICATION_CREDENTIALS'])
    vi.stubEnv(name, '');
  onTestFinished(() => void vi.unstubAllEnvs());
  const url = await serve(
    consoleHandler({
      environment: { GOOGLE_CLOUD_PROJECT: 'shop' },
      access: () => ({ access: 'read' }),
      log: silentLog,
    }),
  );
  for (const path of ['', 'once']) {
    const response = await fetch(url + path);
    expect([response.status, await response.text()]).toEqual([
      503,
      expect.stringMatching(/^no credentials for Google Cloud: run gcloud/),
    ]);
  }
});

test('a user with one permitted action sees only that button, and is refused other actions', async () => {
  const ptk = await connectedAnew();
  const failing = async () => {
    throw new Error('not yet');
  };
  await ptk.subscribe('billing', failing, {
    topic: 'orders',
    retry: { attempts: 1 },
    fifo: { holdMs: 0 },
  });
  await ptk.publish('orders', { stream: 'order-17', key: '1', text: '1' });
  const access = () => ({ access: ['fifo.resume'], name: 'ada' });
  const { url, lines } = await startConsole({
    emulator: emulator(),
    project: ptk.projectId,
    access,
  });
  const page = await pageSaying(`${url}stream?stream=order-17&consumer=billing`, 'Retry message 1');
  expect(
    page.forms.filter(({ fields }) => fields.action !== 'message.body').map(({ label }) => label),
  ).toEqual(['Retry message 1']);
  const form = { action: 'fifo.skip', consumer: 'billing', stream: 'order-17', number: '1' };
  expect((await page.submit(form)).status).toBe(403);
  await page.submit(page.formOf('Retry message 1'));
  expect(lines.map(({ user, action, outcome }) => [user, action, outcome])).toEqual([
    ['ada', 'fifo.skip', 'refused'],
    ['ada', 'fifo.resume', 'done'],
  ]);
});
