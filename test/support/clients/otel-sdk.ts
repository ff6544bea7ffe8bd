import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { expect } from 'vitest';

/** A metric reader that collects only on demand. */
class OnDemandReader extends MetricReader {
  protected override async onForceFlush(): Promise<void> {}
  protected override async onShutdown(): Promise<void> {}
}

/** Sets up the OpenTelemetry SDK, with access to the recorded metrics. */
export function sdk() {
  const reader = new OnDemandReader();
  const provider = new MeterProvider({ readers: [reader] });
  /**
   * Maps `name{attribute values}` to a counter's sum or a histogram's count. The `consumer`
   * attribute is omitted.
   */
  const counts = async (): Promise<Record<string, number>> => {
    const { resourceMetrics, errors } = await reader.collect();
    expect(errors).toEqual([]);
    const points = resourceMetrics.scopeMetrics.flatMap(({ metrics }) =>
      metrics.flatMap(({ descriptor, dataPoints }) =>
        dataPoints.map(({ attributes, value }) => {
          const { consumer: _, ...rest } = attributes;
          const count = typeof value === 'object' ? value.count : value;
          return [`${descriptor.name}{${Object.values(rest).join(' ')}}`, count] as const;
        }),
      ),
    );
    return Object.fromEntries(points);
  };
  return { provider, reader, counts, meter: provider.getMeter('pubsub-toolkit') };
}
