export { otelMeter } from '../shared/otel.ts';
