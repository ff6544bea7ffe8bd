import { type Metric, metrics } from '../src/shared/core/metrics.ts';
import { code, codeBlock, generatedPage, table } from './markdown.ts';

/** `docs/reference/metrics.md`: every metric, and how to export them. */
export const renderMetrics = (): string =>
  generatedPage(
    'Metrics',
    'To export metrics, start an OpenTelemetry SDK and pass a meter to `connect`:',
    codeBlock(
      'js',
      "import { otelMeter } from 'pubsub-toolkit/otel';\n\nconst ptk = await connect({ meter: otelMeter() });",
    ),
    'Attributes contain names and reasons, never a key or payload data.',
    table(
      ['Metric', 'Type', 'Description'],
      Object.entries<Metric>(metrics)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([name, { kind, unit, about }]) => [
          code(name),
          unit ? `${kind} (${unit})` : kind,
          about,
        ]),
    ),
    '## Release service on App Engine',
    "The App Engine archive does not include an OpenTelemetry SDK. To export its metrics, [add a module](../deploy.md) that starts an SDK, along with the SDK's packages. Then add `NODE_OPTIONS: --import ./telemetry.mjs` to `env_variables` in `app.yaml`.",
  );
