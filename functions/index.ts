import { http } from '@google-cloud/functions-framework';
import { readEnvironment } from '../src/runtime/config/settings.ts';
import { preferBundledClients } from '../src/shared/backends/packages.ts';
import { textOf } from '../src/shared/core/errors.ts';
import { keepBodyBytes } from './body-bytes.ts';
import { withProbes } from './probes.ts';
import { outsideDomain } from './request-domain.ts';
import { targets } from './targets.ts';

/**
 * Validates and connects the target before the framework listens, so that a misconfigured function
 * never accepts a message.
 */
const target = process.env.FUNCTION_TARGET ?? '';
try {
  const start = targets[target as keyof typeof targets];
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
