import { request } from 'node:http';
import type { Firestore } from '@google-cloud/firestore';
import express from 'express';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { consoleHandler } from '../../src/console/console.ts';
import { sections } from '../../src/console/sections.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { useBrowser } from '../support/browser.ts';
import { connections } from '../support/connected.ts';
import { keptActions, serve, startConsole } from '../support/console-world.ts';

const open = useBrowser();
const { connectedAnew, emulator } = connections();

const namesOf = (kind: 'actions' | 'looks') => sections.flatMap((section) => Object.keys(section[kind] ?? {}));

/** A project with one message that is done, one that is parked and one that is delayed. */
async function populated() {
  const ptk = await connectedAnew({ relay: false });
  await ptk.subscribe('billing', async () => {}, { topic: 'orders', fifo: { holdMs: 0 } });
  await ptk.publish('orders', { stream: 'order-17', key: 'first', text: '1' });
  await ptk.firestore.runTransaction(
    async (transaction) => void (await ptk.publish('orders', { stream: 'order-17', key: 'second', text: '2' }, { transaction })),
  );
  await ptk.publish('orders', { stream: 'order-17', key: 'third', text: '3' });
  await ptk.publish('orders', { key: 'later', id: 'later', text: 'x', delayMs: 3_600_000 });
  await vi.waitFor(async () => expect((await ptk.firestore.collection('ptk-parked').get()).size).toBe(1), 10_000);
  return ptk;
}

/** Every document with the instant of its last write. */
async function writes(db: Firestore): Promise<string[]> {
  const found = await Promise.all((await db.listCollections()).map((collection) => collection.get()));
  return found.flatMap(({ docs }) => docs.map(({ ref, updateTime }) => `${ref.path} ${updateTime.toDate().toISOString()}`)).toSorted();
}

describe('a page on another port', () => {
  test('changes nothing, neither by the forms of the console nor by the routes of the emulator', async () => {
    const ptk = await populated();
    const { url, lines } = await startConsole({ emulator: emulator(), project: ptk.projectId });
    const before = await writes(ptk.firestore);
    const stranger = await serve((_, response) => void response.writeHead(200, { 'content-type': 'text/html' }).end('<p>hello'));
    const page = await open(stranger);
    const submitted = async (to: string, fields: Readonly<Record<string, string>>) => {
      await page.goto(stranger);
      const answered = page.waitForResponse((response) => response.request().method() === 'POST');
      await page.evaluate(
        ([action, inputs]) => {
          const form = document.createElement('form');
          Object.assign(form, { method: 'post', action });
          for (const [name, value] of Object.entries(inputs)) form.append(Object.assign(document.createElement('input'), { name, value }));
          document.body.append(form);
          form.submit();
        },
        [to, fields] as const,
      );
      const { origin } = new URL(to);
      await page.waitForURL((address) => address.origin === origin);
      return (await answered).status();
    };
    const actions = [...namesOf('actions'), ...namesOf('looks')];
    const fields = { consumer: 'billing', stream: 'order-17', number: '2', id: 'later', at: 'now' };
    for (const action of actions) expect([action, await submitted(url, { action, ...fields })]).toEqual([action, 403]);
    for (const route of ['reset', 'shutdown', 'time'])
      expect([route, await submitted(`http://${emulator().pubsub.address}/${route}`, { advanceMs: '1' })]).toEqual([route, 403]);
    expect(await writes(ptk.firestore)).toEqual(before);
    // Each try is told.
    expect(lines.map(({ action, outcome }) => [action, outcome])).toEqual(actions.map((action) => [action, 'refused']));
  });

  test('reads nothing by a name of its own that points here', async () => {
    const { url } = await startConsole({ emulator: emulator(), project: 'shop' });
    const { port } = new URL(url);
    const statusFor = (host: string) =>
      new Promise((resolve, reject) => {
        const asked = request({ host: '127.0.0.1', port, headers: { host } }, (response) => resolve(response.resume().statusCode));
        asked.once('error', reject).end();
      });
    expect([await statusFor('evil.example'), await statusFor(`localhost:${port}`)]).toEqual([403, 200]);
  });
});

describe('in an Express app, read-only and behind a login', () => {
  const start = async () => {
    const ptk = await populated();
    const { lines, log } = keptActions();
    const app = express();
    const login: express.RequestHandler = (asked, response, next) =>
      asked.headers.authorization === 'ada' ? next() : void response.status(401).end('log in');
    const access = () => ({ access: 'read' as const, name: 'ada' });
    app.use(
      '/admin/ptk',
      login,
      consoleHandler({ emulator: emulator(), environment: { GOOGLE_CLOUD_PROJECT: ptk.projectId }, access, log }),
    );
    return { ptk, lines, url: await serve(app) };
  };

  test('every page is served below the mount to those who have logged in, and to nobody else', async () => {
    const { url } = await start();
    const mount = `${url}admin/ptk`;
    for (const path of ['', '/', '/streams', '/look.css']) expect((await fetch(mount + path)).status).toBe(401);

    const page = await open(`${url}admin`);
    await page.setExtraHTTPHeaders({ authorization: 'ada' });
    const [seen, left] = [new Set<string>(), [mount]];
    for (let address = left.pop(); address !== undefined; address = left.pop()) {
      const response = await page.goto(address);
      expect([address, response?.status()]).toEqual([address, 200]);
      const links = await page.locator('a').evaluateAll((all) => all.map((link) => (link as HTMLAnchorElement).href));
      for (const link of links) {
        expect(link).toMatch(new RegExp(`^${mount}/`));
        if (!seen.has(link)) left.push(link);
        seen.add(link);
      }
      const forms = await page
        .locator('form[method=post] [name=action]')
        .evaluateAll((all) => all.map((input) => (input as HTMLInputElement).value));
      expect(forms.filter((action) => !namesOf('looks').includes(action))).toEqual([]);
    }
    expect(seen.size).toBeGreaterThan(10);
  });

  test('no action is done that is asked for without a button', async () => {
    const { ptk, url, lines } = await start();
    const before = await writes(ptk.firestore);
    const headers = { authorization: 'ada', 'sec-fetch-site': 'same-origin' };
    for (const action of namesOf('actions')) {
      const body = new URLSearchParams({ action, consumer: 'billing', stream: 'order-17', number: '2', id: 'later', at: 'now' });
      const response = await fetch(`${url}admin/ptk/stream?stream=order-17`, { method: 'POST', headers, body });
      expect([action, response.status]).toEqual([action, 403]);
    }
    expect(await writes(ptk.firestore)).toEqual(before);
    expect(lines).toEqual(namesOf('actions').map((action) => expect.objectContaining({ action, user: 'ada', outcome: 'refused' })));
  });
});

test('without credentials for Google Cloud a page says so, and the app goes on', async () => {
  for (const name of ['HOME', 'CLOUDSDK_CONFIG', 'GOOGLE_APPLICATION_CREDENTIALS']) vi.stubEnv(name, '');
  onTestFinished(() => void vi.unstubAllEnvs());
  const url = await serve(consoleHandler({ environment: { GOOGLE_CLOUD_PROJECT: 'shop' }, log: silentLog }));
  for (const path of ['', 'once']) {
    const response = await fetch(url + path);
    expect([response.status, await response.text()]).toEqual([503, expect.stringMatching(/^no credentials for Google Cloud: run gcloud/)]);
  }
});

test('who may do one thing alone is offered that, and refused all else', async () => {
  const ptk = await connectedAnew();
  const failing = async () => {
    throw new Error('not yet');
  };
  await ptk.subscribe('billing', failing, { topic: 'orders', fifo: { holdMs: 0, maxAttempts: 1 } });
  await ptk.publish('orders', { stream: 'order-17', key: '1', text: '1' });
  const access = () => ({ access: ['fifo.resume'], name: 'ada' });
  const { url, lines } = await startConsole({ emulator: emulator(), project: ptk.projectId, access });
  const page = await open(`${url}stream?stream=order-17&consumer=billing`);
  await vi.waitFor(async () => {
    await page.reload();
    expect(await page.locator('.why button, .why summary').allInnerTexts()).toEqual(['Try 1 again']);
  }, 20_000);
  const form = { action: 'fifo.skip', consumer: 'billing', stream: 'order-17', number: '1' };
  const skipped = await page.request.post(page.url(), { form, headers: { 'sec-fetch-site': 'same-origin' } });
  expect(skipped.status()).toBe(403);
  await page.getByRole('button', { name: 'Try 1 again' }).click();
  await page.getByRole('status').waitFor();
  expect(lines.map(({ user, action, outcome }) => [user, action, outcome])).toEqual([
    ['ada', 'fifo.skip', 'refused'],
    ['ada', 'fifo.resume', 'done'],
  ]);
});
