import { DiagConsoleLogger, DiagLogLevel, diag } from '@opentelemetry/api';
import { OTLPMetricExporter } from '@opentelemetry/exporter-metrics-otlp-proto';
import { detectResources, envDetector, serviceInstanceIdDetector } from '@opentelemetry/resources';
import { MeterProvider, PeriodicExportingMetricReader } from '@opentelemetry/sdk-metrics';
import { GoogleAuth } from 'google-auth-library';
import { otelMeter } from 'pubsub-toolkit/otel';

// Exports the toolkit's metrics to OTEL_EXPORTER_OTLP_ENDPOINT, if that variable is set.

// Without a logger, a failed export is silent.
diag.setLogger(new DiagConsoleLogger(), DiagLogLevel.WARN);

const auth = new GoogleAuth({ scopes: 'https://www.googleapis.com/auth/monitoring.write' });

function readerFor(endpoint) {
  // No other host may receive the service account's token.
  const isGoogle = new URL(endpoint).origin === 'https://telemetry.googleapis.com';
  const headers = async () =>
    isGoogle ? Object.fromEntries(new Headers(await auth.getRequestHeaders())) : {};
  return new PeriodicExportingMetricReader({
    exporter: new OTLPMetricExporter({ url: `${endpoint.replace(/\/$/, '')}/v1/metrics`, headers }),
    exportIntervalMillis: Number(process.env.OTEL_METRIC_EXPORT_INTERVAL ?? 60_000),
    maxExportBatchSize: 200, // Google rejects a request with more points.
  });
}

const endpoint = process.env.OTEL_EXPORTER_OTLP_ENDPOINT;

export const meterProvider = new MeterProvider({
  // Google requires an instance id, and a project and region from OTEL_RESOURCE_ATTRIBUTES.
  resource: detectResources({ detectors: [serviceInstanceIdDetector, envDetector] }),
  readers: endpoint ? [readerFor(endpoint)] : [],
});

export const meter = otelMeter(meterProvider.getMeter('pubsub-toolkit'));
