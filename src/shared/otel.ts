import {
  type Attributes,
  type Meter as OtelMeter,
  metrics as openTelemetry,
} from '@opentelemetry/api';
import { type Metric, type MetricName, metrics } from './core/metrics.ts';
import type { Meter } from './core/ports.ts';

type Give = (attributes: Attributes, value: number | undefined) => void;

/**
 * Reports the toolkit's metrics to OpenTelemetry: `createDedup({ meter: otelMeter(), … })`. Without
 * an SDK they are discarded.
 * @param meter defaults to a meter from the SDK that is registered when each metric is first
 * recorded
 */
export function otelMeter(meter?: OtelMeter): Meter {
  const instruments = new Map<MetricName, Give>();
  const instrument = (name: MetricName): Give => {
    // Resolved lazily, because a meter obtained before the SDK starts never records anything.
    const from = meter ?? openTelemetry.getMeter('pubsub-toolkit');
    const { kind, about: description, unit, bounds }: Metric = metrics[name];
    if (kind === 'counter') {
      const counter = from.createCounter(name, { description });
      return (attributes, value = 1) => counter.add(value, attributes);
    }
    const histogram = from.createHistogram(name, {
      description,
      ...(unit && { unit }),
      ...(bounds && { advice: { explicitBucketBoundaries: [...bounds] } }),
    });
    return (attributes, value) => value !== undefined && histogram.record(value, attributes);
  };
  return {
    record(name, attributes, value) {
      const give = instruments.get(name) ?? instrument(name);
      instruments.set(name, give);
      give(attributes, value);
    },
  };
}
