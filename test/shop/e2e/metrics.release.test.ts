import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { listen } from '../../../examples/shop/local/listen.ts';
import { root } from '../../package/archive.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { makeCertificate } from '../../support/servers/cloud-front/certificate.ts';
import { expectAlerts, rulesFile } from '../../support/servers/prometheus.ts';
import { otlpEndpoint, seriesOf } from '../otlp.ts';

const withdrawnGauges =
  "for (let n = 0; n < 250; n++) meter.record('ptk.outbox.pending', { database: 'db' + n }, NaN);";

const programOf = (code: string) => `
  import './test/support/servers/cloud-front/loopback.ts';
  const { meter, meterProvider } = await import('./examples/shop/metrics.mjs');
  ${code}
  await meterProvider.shutdown();`;

/** Runs code with the shop's meter, in a process in which Google's hosts lead to loopback. */
async function exportTo(endpoint: string, code = withdrawnGauges) {
  const { listener, requests } = otlpEndpoint();
  const folder = mkdtempSync(join(tmpdir(), 'shop-metrics-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { file, ...certificate } = await makeCertificate(folder);
  const front = createServer(certificate, listener).listen(0, '127.0.0.1');
  onTestFinished(() => front.close().closeAllConnections());
  await once(front, 'listening');
  const metadata = await listen(({ url }, response) => {
    const token = JSON.stringify({ access_token: 'token', expires_in: 3_600 });
    response.setHeader('metadata-flavor', 'Google');
    response.end(url?.includes('/token') ? token : 'googleapis.com');
  });
  onTestFinished(metadata.close);
  await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', programOf(code)], {
    cwd: root,
    env: {
      ...longProbe,
      CLOUD_FRONT_PORT: String((front.address() as AddressInfo).port),
      NODE_EXTRA_CA_CERTS: file,
      GCE_METADATA_HOST: new URL(metadata.url).host,
      METADATA_SERVER_DETECTION: 'assume-present',
      GOOGLE_CLOUD_PROJECT: 'my-project',
      OTEL_EXPORTER_OTLP_ENDPOINT: endpoint,
    },
  });
  return requests;
}

test("Google's OTLP endpoint receives a token, at most 200 points at once, and NaN as NaN", async () => {
  const requests = await exportTo('https://telemetry.googleapis.com');
  expect(
    requests.map(({ url, authorization, points }) => [url, authorization, points.length]),
  ).toEqual([
    ['/v1/metrics', 'Bearer token', 200],
    ['/v1/metrics', 'Bearer token', 50],
  ]);
  expect(requests[0]?.points[0]?.value).toBeNaN();
});

test('another OTLP endpoint receives no token', async () => {
  const [request] = await exportTo('https://other.googleapis.com/');
  expect([request?.url, request?.authorization]).toEqual(['/v1/metrics', undefined]);
});

test('the series that a subscriber exports can fire every alert, with dots and with underscores', async () => {
  const requests = await exportTo(
    'https://telemetry.googleapis.com',
    `const { connect } = await import('pubsub-toolkit');
    const ptk = await connect({ emulator: true, meter });
    await ptk.subscribe('billing', () => {}, { topic: 'orders' });
    while ((await ptk.stats()).subscriptions.length === 0);
    await meterProvider.forceFlush();
    await ptk.close();`,
  );
  const exported = requests.flatMap(({ points }) => points);
  for (const separator of ['.', '_'])
    expectAlerts(rulesFile, {
      series: Object.fromEntries(
        exported.map((point) => [seriesOf(point, separator), '0 100000x9']),
      ),
      firing: {
        0: [],
        9: [
          'PtkBlockedStreams',
          'PtkDeadLetters',
          'PtkLongPause',
          'PtkOldOutbox',
          'PtkOldWait',
          'PtkOverdueDelays',
        ],
        40: ['PtkGaugesAbsent'],
      },
    });
});
