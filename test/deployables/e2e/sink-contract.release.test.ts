import { execFile } from 'node:child_process';
import { createPublicKey, type webcrypto } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { createIdentity } from '../../../src/emulator/core/oidc.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { freePort, runProgram, untilAnswers } from '../../../tools/scripts/servers/processes.ts';
import { startDev } from '../../support/processes/dev.ts';
import { needPython, runPython } from '../../support/processes/python.ts';
import { endNotRun } from '../../support/runner/not-run.ts';

const root = join(import.meta.dirname, '../../..');
const examples = join(root, 'examples/python');

test('if two routes send the same key, and every call repeats, service.py stores each message once', async () => {
  needPython();
  const cwd = mkdtempSync(join(tmpdir(), 'ptk-service-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const port = String(await freePort());
  const url = `http://127.0.0.1:${port}/`;
  const service = await runProgram({
    name: 'service.py',
    command: 'python3',
    args: ['-B', join(examples, 'service.py')],
    cwd,
    env: { PORT: port },
    untilReady: () => untilAnswers(url),
  });
  onTestFinished(service.kill);

  // The first response for each message is lost, after the service has committed.
  const pairs = new Set<string>();
  const lossy = createServer(async (request, response) => {
    const [body, key] = [await text(request), String(request.headers['idempotency-key'])];
    const { subscription, deliveryAttempt } = JSON.parse(body);
    pairs.add(`${subscription} ${key}`);
    const headers = { 'idempotency-key': key };
    const { status } = await fetch(url, { method: 'POST', headers, body });
    response.writeHead(deliveryAttempt === 1 ? 504 : status).end();
  });
  await once(lossy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void lossy.close().closeAllConnections());

  const topics = ['orders', 'refunds'];
  const sink = `http://127.0.0.1:${(lossy.address() as AddressInfo).port}`;
  const dev = await startDev(topics.map((topic) => `--route=${topic}=${sink}/${topic}`));
  await dev.publish('orders', 'order', { 'ptk-key': '17/paid' });
  // The second message of the stream is parked, and so reaches the service from the database.
  const stream = { 'ptk-stream': '17', 'ptk-epoch': String(Date.now()) };
  await dev.publish('refunds', 'receipt', { 'ptk-key': '17/sent', 'ptk-seq': '2', ...stream });
  await dev.publish('refunds', 'refund', { 'ptk-key': '17/paid', 'ptk-seq': '1', ...stream });
  for (const line of ['orders delivered key=17/paid', 'refunds delivered key=17/sent'])
    await expect.poll(dev.output).toContain(line);

  expect([...pairs].sort()).toEqual(
    ['orders 17%2Fpaid', 'refunds 17%2Fpaid', 'refunds 17%2Fsent'].map(
      (end) => `projects/local/subscriptions/ptk-route-${end}`,
    ),
  );
  const read = `import sqlite3
for (data,) in sqlite3.connect("service.db").execute("SELECT data FROM events ORDER BY data"): print(data.decode())`;
  expect(await runPython(pathToFileURL(cwd), {}, '-c', read)).toEqual([
    'order',
    'receipt',
    'refund',
  ]);
});

test("verify.py accepts only a current token of the route's account for its audience", async () => {
  const python = (...args: string[]) =>
    promisify(execFile)(join(root, 'tools/scripts/python-with-pubsub'), ['-c', ...args], {
      cwd: examples,
    });
  await python('import google.oauth2, requests').catch(() =>
    endNotRun("need Google's Pub/Sub client for Python (run .ci/install release)"),
  );
  const time = manualTime(Date.now() - 7_200_000);
  const [google, forger] = [createIdentity(time), createIdentity(time)];
  const claims = {
    audience: 'https://mail.example.com',
    email: 'ptk-route-mail@my-project.iam.gserviceaccount.com',
  };
  const expired = await google.token(claims);
  await time.advance(7_200_000);
  const tokens = {
    valid: await google.token(claims),
    expired,
    forged: await forger.token(claims),
    otherAudience: await google.token({ ...claims, audience: 'https://other.example.com' }),
    otherAccount: await google.token({ ...claims, email: 'a@other.iam.gserviceaccount.com' }),
    malformed: 'a.b.c',
  };
  const headers = Object.entries(tokens).map(([name, token]) => [name, `Bearer ${token}`]);
  const [key] = (await google.jwks()).keys as (webcrypto.JsonWebKey & { kid: string })[];
  const pem = createPublicKey({ key: { ...key }, format: 'jwk' }).export({
    type: 'pkcs1',
    format: 'pem',
  });

  // The stand-in for the HTTP request returns the keys, so nothing is downloaded.
  const check = `import json, sys, types, verify
keys = lambda *_, **__: types.SimpleNamespace(status=200, data=sys.argv[1].encode())
print(*[name for name, header in json.loads(sys.argv[2]) if verify.is_from_route(header, keys)])`;
  const { stdout } = await python(
    check,
    JSON.stringify({ [String(key?.kid)]: pem }),
    JSON.stringify([...headers, ['missing', null]]),
  );
  expect(stdout.trim()).toBe('valid');
});
