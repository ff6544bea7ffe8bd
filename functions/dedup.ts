import { withCopyCleanup } from '../src/operator/dead-letters/copy-cleanup.ts';
import { openDeployable } from '../src/runtime/deployable.ts';
import { dedupService } from '../src/runtime/sink-services.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { type HttpFunction, httpFunction } from './http.ts';
import { loadSink } from './sink.ts';

/** Runs the sink once per message. */
export async function startDedup(environment: Environment, folder: string): Promise<HttpFunction> {
  const runtime = await openDeployable('dedup', environment);
  const service = await dedupService(runtime, await loadSink(runtime, folder));
  return httpFunction(withCopyCleanup(runtime, service));
}
