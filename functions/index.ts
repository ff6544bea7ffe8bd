import { http } from '@google-cloud/functions-framework';
import { readEnvironment } from '../src/runtime/config/settings.ts';
import { preferBundledClients } from '../src/shared/backends/packages.ts';
import { textOf } from '../src/shared/core/errors.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { keepBodyBytes } from './body-bytes.ts';
import { startDedup } from './dedup.ts';
import { startDelay } from './delay.ts';
import { startFifo } from './fifo.ts';
import type { HttpFunction } from './http.ts';
import { withProbes } from './probes.ts';
import { startRelease } from './release.ts';
import { outsideDomain } from './request-domain.ts';
import { startRoute } from './route.ts';

const targets: Readonly<
  Record<string, (environment: Environment, folder: string) => Promise<HttpFunction>>
> = {
  dedup: startDedup,
  delay: startDelay,
  fifo: startFifo,
  release: startRelease,
  route: startRoute,
};

/**
 * Validates and connects the target before the framework listens, so that a misconfigured function
 * never accepts a message.
 */
const target = process.env.FUNCTION_TARGET ?? '';
try {
  const start = targets[target];
  if (!start)
    throw new Error(
      `FUNCTION_TARGET is "${target}"; it must be one of ${Object.keys(targets).join(', ')}`,
    );
  preferBundledClients(import.meta.dirname);
  keepBodyBytes();
  const environment = readEnvironment(process.env);
  const handle = await start(environment, import.meta.dirname);
  http(target, outsideDomain(withProbes(target, environment, handle)));
} catch (error) {
  console.error(`${target || 'the function'} does not start: ${textOf(error)}`);
  process.exit(1);
}
