import type { Histogram } from '@opentelemetry/sdk-metrics';
import { describe, expect, test } from 'vitest';
import { otelMeter } from '../../../src/shared/backends/otel.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { sdk } from '../../support/clients/otel-sdk.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const context = { signal: new AbortController().signal };

/**
 * The delay layer with OpenTelemetry metrics, and one message that is delayed by 5 s, with or
 * without a delay id.
 */
async function setUp(id?: string) {
  const { meter, reader } = sdk();
  const told: number[] = [];
  const delaying = setUpDelay(
    {},
    { meter: otelMeter(meter), onPublished: (latenessMs) => void told.push(latenessMs) },
  );
  const { system } = delaying;
  const dueAt = new Date(system.time.nowMs() + 5_000).toISOString();
  const attributes = { 'ptk-deliver-at': dueAt, ...(id !== undefined && { 'ptk-delay-id': id }) };
  await delaying.delay(testMessage({ attributes, publishTimeMs: system.time.nowMs() }), context);
  const task = delaying.task(0);
  /** Count, sum, and attributes of `ptk.delay.lateness`. */
  const recorded = async () => {
    const { resourceMetrics } = await reader.collect();
    const all = resourceMetrics.scopeMetrics.flatMap(({ metrics }) => metrics);
    const points = all.flatMap(({ descriptor, dataPoints }) =>
      descriptor.name === 'ptk.delay.lateness' ? [...dataPoints] : [],
    );
    return points.map(({ value, attributes }) => [
      (value as Histogram).count,
      (value as Histogram).sum,
      attributes,
    ]);
  };
  return { ...delaying, told, task, recorded };
}

test('OpenTelemetry has separate lateness buckets for a minute, an hour and a day', async () => {
  const { meter, reader } = sdk();
  const { record } = otelMeter(meter);
  for (const latenessMs of [12_000, 60_000, 60_001, 3_600_000, 86_400_000, 86_400_001])
    record('ptk.delay.lateness', {}, latenessMs);
  const { resourceMetrics } = await reader.collect();
  const [point] = resourceMetrics.scopeMetrics[0]?.metrics[0]?.dataPoints ?? [];
  const { buckets } = (point ?? expect.fail()).value as Histogram;
  expect(
    buckets.counts.flatMap((count, index) =>
      count > 0 ? [[buckets.boundaries[index], count]] : [],
    ),
  ).toEqual([
    [20_000, 1],
    [60_000, 1],
    [120_000, 1],
    [3_600_000, 1],
    [86_400_000, 1],
    [undefined, 1],
  ]);
});

describe.each([['without an id', undefined] as const, ['with an id', 'order-17'] as const])(
  'a message %s',
  (_, id) => {
    test.each([
      ['on time', 5_000, 0],
      ['a millisecond late', 5_001, 1],
      ['a minute late', 65_000, 60_000],
      ['early by the clock of the release', 4_990, 0],
    ])(
      'that is released %s reports its lateness once, also to OpenTelemetry',
      async (_title, afterMs, latenessMs) => {
        const { system, task, release, dispatched, told, recorded } = await setUp(id);
        expect(await recorded()).toEqual([]);
        await system.time.advance(afterMs);
        if (task) await dispatched(task);
        await release(task, 2);
        expect(told).toEqual([latenessMs]);
        expect(await recorded()).toEqual([[1, latenessMs, {}]]);
      },
    );

    test('reports its lateness only after the publish succeeds', async () => {
      const { system, task, failure, release, told, recorded } = await setUp(id);
      await system.time.advance(5_000);
      failure.publish = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
      await expect(release(task)).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
      expect([told, await recorded()]).toEqual([[], []]);
      failure.publish = undefined;
      await system.time.advance(30_000);
      await release(task, 2);
      expect([told, await recorded()]).toEqual([[30_000], [[1, 30_000, {}]]]);
    });
  },
);

test.each([
  ['a message', 'by message'],
  ['a call', 'by call'],
])('lateness counts from the request if %s asks for a time in the past', async (_, how) => {
  const told: number[] = [];
  const { delay, delays, system, release, task } = setUpDelay(
    {},
    { onPublished: (latenessMs) => void told.push(latenessMs) },
  );
  const attributes = { 'ptk-deliver-at': '2020-10-08T15:01:23Z', 'ptk-delay-id': 'order-17' };
  if (how === 'by message') await delay(testMessage({ attributes }), context);
  else await delays.schedule({ data: Buffer.from('x') }, { at: '2020-10-08T15:01:23Z' });
  await system.time.advance(70);
  await release(task(0));
  expect(told).toEqual([70]);
});
