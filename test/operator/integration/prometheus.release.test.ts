import { PrometheusExporter } from '@opentelemetry/exporter-prometheus';
import { MeterProvider } from '@opentelemetry/sdk-metrics';
import { expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';
import { otelMeter } from '../../../src/entry/otel.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { startPrometheus } from '../../support/servers/prometheus.ts';
import { connections } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const time = manualTime(Date.now());
const { connected } = connections({ time });
const minute = 60_000;
const streams = Array.from({ length: 40 }, (_, n) => `order-${n}`);
const polled = <T>(read: () => Promise<T>) => expect.poll(read, { timeout: hangMs, interval: 250 });

test('an outage fires the alert on blocked streams, also across a handover, and recovery clears it', {
  timeout: 5 * hangMs,
}, async () => {
  let isDown = false;
  const startWorker = async (port: number) => {
    const exporter = new PrometheusExporter({ host: '127.0.0.1', port, preventServerStart: true });
    await exporter.startServer();
    const provider = new MeterProvider({ readers: [exporter] });
    onTestFinished(() => provider.shutdown());
    const ptk = await connected({ meter: otelMeter(provider.getMeter('shop')) });
    const handle = async () => (isDown ? Promise.reject(new Error('down')) : undefined);
    await ptk.subscribe('crm', handle, { topic: 'orders', retry: { attempts: 1 } });
    return ptk;
  };
  const ports = [await freePort(), await freePort()] as const;
  const first = await startWorker(ports[0]);
  const { query } = await startPrometheus(ports);
  const values = async (expression: string) => (await query(expression)).map(({ value }) => value);
  /** Lists the alerts in Prometheus, both firing and pending. */
  const alerts = async () =>
    (await query('ALERTS')).map(({ labels: { alertname, alertstate, subscription = '' } }) =>
      `${alertname} ${alertstate} ${subscription}`.trim(),
    );
  const publish = async (round: number) => {
    const messages = streams.map((stream) => ({ key: `${stream}/${round}`, stream, text: '' }));
    await first.publish('orders', messages);
    await first.settled();
    await time.advance(minute);
  };

  // First checks that no alert fires while messages are handled successfully.
  await publish(1);
  await polled(() => values('sum(ptk_message_latency_count)')).toEqual([40]);
  await polled(() => values('ptk_subscription_blocked')).toEqual([0]);
  await polled(alerts).toEqual([]);

  isDown = true;
  await publish(2);
  await polled(alerts).toEqual(['PtkBlockedStreams firing crm']);
  expect(await values('ptk_subscription_blocked')).toEqual([40]);
  expect(await values('sum(ptk_handler_duration_count{outcome="failed"})')).toEqual([40]);

  // Prometheus continues to scrape the first worker's metrics endpoint after this close.
  await first.close();
  await polled(() => values('ptk_subscription_blocked')).toEqual([Number.NaN]);
  const second = await startWorker(ports[1]);
  await polled(() => values('ptk_subscription_blocked >= 0')).toEqual([40]);
  expect(await alerts()).toEqual(['PtkBlockedStreams firing crm']);

  isDown = false;
  await Promise.all(streams.map((stream) => second.streams.resume('crm', stream)));
  await second.settled();
  await time.advance(minute);
  await polled(alerts).toEqual([]);
  expect(await values('ptk_subscription_parked >= 0')).toEqual([0]);
});
