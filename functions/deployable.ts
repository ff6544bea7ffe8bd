import { configOf } from '../src/runtime/config/config.ts';
import type { Deployable } from '../src/runtime/config/settings.ts';
import { lineLog } from '../src/runtime/context/log.ts';
import { otelTracing } from '../src/runtime/context/otel-tracing.ts';
import { type OpenRuntime, openRuntime } from '../src/runtime/open.ts';
import { otelMeter } from '../src/shared/backends/otel.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { deployedPostgres } from './deployed-postgres.ts';

/**
 * The runtime of a function or of the App Engine app: it logs to standard output, and reports to
 * OpenTelemetry.
 * @throws INVALID_SETTINGS
 */
export async function openDeployable(
  deployable: Deployable,
  environment: Environment,
): Promise<OpenRuntime> {
  const database = await deployedPostgres(deployable, environment);
  const config = configOf(deployable, environment, { database });
  const log = lineLog(
    (line) => process.stdout.write(line),
    config.settings.LOG_LEVEL,
    config.projectId,
  );
  // Only dedup can do without Google's clients.
  return openRuntime(config, {
    log,
    database,
    meter: otelMeter(),
    tracing: otelTracing(config.projectId, log),
    restIn: deployable === 'dedup' ? environment : undefined,
    lookUpRestIn: ['fifo', 'route', 'delay'].includes(deployable) ? environment : undefined,
  });
}
