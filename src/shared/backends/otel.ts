import {
  type Attributes,
  type BatchObservableResult,
  type Meter as OtelMeter,
  metrics as openTelemetry,
} from '@opentelemetry/api';
import { type Metric, type MetricName, metrics } from '../core/metrics.ts';
import type { GaugeValue, Meter } from '../core/ports.ts';

type Give = (attributes: Attributes, value: number | undefined) => void;

/**
 * Reports the toolkit's metrics to OpenTelemetry: `createDedup({ meter: otelMeter(), … })`. Without
 * an SDK they are discarded.
 * @param meter defaults to a meter from the SDK that is registered when each metric is first
 * recorded
 */
export function otelMeter(meter?: OtelMeter): Meter {
  const instruments = new Map<MetricName, Give>();
  // Resolved lazily, because a meter obtained before the SDK starts never records anything.
  const current = () => meter ?? openTelemetry.getMeter('pubsub-toolkit');
  const instrument = (name: MetricName): Give => {
    const from = current();
    const { kind, about: description, unit, bounds }: Metric = metrics[name];
    if (kind === 'counter') {
      const counter = from.createCounter(name, { description });
      return (attributes, value = 1) => counter.add(value, attributes);
    }
    // Reached through a meter that forwards only `record`.
    if (kind === 'gauge') {
      const gauge = from.createGauge(name, { description, ...(unit && { unit }) });
      return (attributes, value) => value !== undefined && gauge.record(value, attributes);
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
      const give = instruments.getOrInsertComputed(name, () => instrument(name));
      // The caller's guard handles an instrument that returns a rejected promise.
      return give(attributes, value);
    },
    observe: (collect) => observeGauges(current(), collect),
  };
}

const seriesOf = ({ name, attributes }: GaugeValue) => JSON.stringify([name, attributes]);

/**
 * OpenTelemetry's SDK keeps exporting the last value of a series that is no longer observed, so
 * such a series is set to NaN.
 */
function observeGauges(from: OtelMeter, collect: () => Promise<readonly GaugeValue[]>): () => void {
  const gauges = new Map(
    Object.entries<Metric>(metrics)
      .filter(([, { kind }]) => kind === 'gauge')
      .map(([name, { about: description, unit }]) => [
        name,
        from.createObservableGauge(name, { description, ...(unit && { unit }) }),
      ]),
  );
  let exported: readonly GaugeValue[] = [];
  let isEnded = false;
  const remove = () => from.removeBatchObservableCallback(report, [...gauges.values()]);

  async function report(result: BatchObservableResult): Promise<void> {
    const values = isEnded ? [] : await collect();
    const current = new Set(values.map(seriesOf));
    const withdrawn = exported
      .filter((one) => !current.has(seriesOf(one)))
      .map((one) => ({ ...one, value: Number.NaN }));
    for (const { name, attributes, value } of [...withdrawn, ...values]) {
      const gauge = gauges.get(name);
      if (gauge) result.observe(gauge, value, attributes);
    }
    exported = values;
    if (isEnded && values.length === 0) remove();
  }

  from.addBatchObservableCallback(report, [...gauges.values()]);
  return () => {
    isEnded = true;
    // Otherwise the next collection withdraws the values first.
    if (exported.length === 0) remove();
  };
}
