import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { PubSub } from '@google-cloud/pubsub';
import { expect, onTestFinished, test } from 'vitest';
import { freePort, runProgram, untilAnswers } from '../../tools/scripts/servers/processes.ts';
import { endNotRun } from '../support/runner/not-run.ts';
import { until } from '../support/time/until.ts';
import { applied } from './applied.ts';
import { projectId } from './cases.ts';
import { needTerraform } from './terraform-needed.ts';

const timeout = 900_000;
/**
 * The wait that the service requests before a retry. It is far longer than the subscription's
 * back-off in this test.
 */
const retryAfterMs = 5_000;

/**
 * Starts `examples/python/sink.py`, and the CRM that it calls. The CRM fails the first call for a
 * body that ends in `!`.
 */
async function startSink() {
  const calls: { readonly body: string; readonly atMs: number }[] = [];
  const crm = createServer(async (request, response) => {
    const body = await text(request);
    const fails = body.endsWith('!') && !calls.some((call) => call.body === body);
    calls.push({ body, atMs: Date.now() });
    response.writeHead(fails ? 500 : 204).end();
  });
  await once(crm.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => crm.close().closeAllConnections());
  const port = await freePort();
  const python = await runProgram({
    name: 'sink.py',
    command: 'python3',
    args: ['-B', join(import.meta.dirname, '../../examples/python/sink.py')],
    env: {
      HOST: '127.0.0.1',
      PORT: String(port),
      CRM_URL: `http://127.0.0.1:${(crm.address() as AddressInfo).port}/`,
    },
    untilReady: () => untilAnswers(`http://127.0.0.1:${port}`),
  });
  onTestFinished(python.kill);
  const bodies = () => calls.map(({ body }) => body);
  const waitedMs = (body: string) => {
    const [first, second] = calls.filter((call) => call.body === body);
    return Number(second?.atMs) - Number(first?.atMs);
  };
  return { port, bodies, waitedMs };
}

/** What is published, by sequence number, and the calls that the CRM must get. */
const traffic = {
  dedup: { sent: [1, 2, 2], calls: ['1', '2!', '2!'] },
  fifo: { sent: [1, 4, 3, 2, 2, 4], calls: ['1', '2!', '2!', '3', '4'] },
};

/**
 * Removes the limit on attempts, because the apply that adds the grant may take longer than ten
 * attempts.
 */
const noLimit = { dedup: {}, fifo: { FIFO_MAX_ATTEMPTS: '0' } };

test.each(['dedup', 'fifo'] as const)(
  'the %s function delivers to a private Python service once sink_services names it',
  { timeout },
  async (name) => {
    const terraform = needTerraform();
    if (spawnSync('python3', ['--version']).status !== 0) endNotRun('python3 is not installed');
    const sink = await startSink();
    const origin = 'https://orders-1.europe-west1.run.app';
    const service = { project: projectId, location: 'europe-west1', name: 'orders' };
    const deployed = await applied(terraform, {
      name: 'private sink',
      folder: '.',
      variables: {
        project_id: projectId,
        features: { dedup: false, observability: false, [name]: true },
        subscription: {
          minimum_backoff_seconds: 1,
          maximum_backoff_seconds: 1,
          max_delivery_attempts: 100,
        },
        sinks: { [name]: `${origin}/handle` },
        // At first, the function has a token but no grant.
        settings: { [name]: { SINK_AUDIENCE: origin, ...noLimit[name] } },
      },
      existing: [{ type: 'google_cloud_run_v2_service', values: service }],
    });
    onTestFinished(deployed.close);
    const { stage, outputs } = deployed;
    stage.serve('orders', sink.port);
    const { pubsub: broker } = stage.emulator;
    const pubsub = new PubSub({ projectId, apiEndpoint: broker.address, emulatorMode: true });
    onTestFinished(() => pubsub.close());
    const output = (key: string, of: string) => String(Object(outputs[key])[of]);
    const account = output('service_accounts', name);
    const publish = (seq: number) =>
      pubsub.topic(output('topics', 'final')).publishMessage({
        data: Buffer.from(seq === 2 ? '2!' : `${seq}`),
        attributes: {
          'ptk-key': `order-${seq}`,
          ...(name === 'fifo' && { 'ptk-stream': 's', 'ptk-seq': `${seq}`, 'ptk-epoch': '1' }),
        },
      });
    const jobs = stage.cloud.all('google_cloud_scheduler_job').map(({ values }) => values.name);
    const untilCalled = (count: number) =>
      until(
        `the CRM has ${count} calls, and every message is acked`,
        async () => {
          await Promise.all(jobs.map((job) => stage.fire(String(job))));
          const backlog = broker.backlog(output('subscriptions', name));
          return sink.bodies().length >= count && backlog === 0;
        },
        300_000,
        1_000,
      );

    await publish(1);
    await expect
      .poll(() => stage.log.find(({ message }) => message === 'handler failed')?.reason)
      .toContain(`--member=serviceAccount:${account} --role=roles/run.invoker`);
    const front = stage.fronts.get('orders');
    expect([...(front?.counts.keys() ?? [])]).toEqual([`${account} may not invoke`]);
    expect(sink.bodies()).toEqual([]);

    const granted = deployed.with({
      sink_services: { [name]: 'orders' },
      settings: { [name]: noLimit[name] },
    });
    expect(await granted.apply()).toEqual([]);
    await untilCalled(1);
    for (const seq of traffic[name].sent) await publish(seq);
    await untilCalled(traffic[name].calls.length);

    expect(sink.bodies()).toEqual(traffic[name].calls);
    expect(sink.waitedMs('2!')).toBeGreaterThan(retryAfterMs - 100);
    expect(front?.callers).toEqual(new Set([account]));
    expect(await granted.changes()).toEqual([]);
  },
);
