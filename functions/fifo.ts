import { withCopyCleanup } from '../src/operator/dead-letters/copy-cleanup.ts';
import { openDeployable } from '../src/runtime/deployable.ts';
import { fifoService } from '../src/runtime/sink-services.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { type HttpFunction, httpFunction } from './http.ts';
import { loadSink } from './sink.ts';

/** Runs the sink in order and once. */
export async function startFifo(environment: Environment, folder: string): Promise<HttpFunction> {
  const runtime = await openDeployable('fifo', environment);
  const service = await fifoService(runtime, await loadSink(runtime, folder));
  return httpFunction(withCopyCleanup(runtime, service));
}
