import { withCopyCleanup } from '../src/runtime/admin/copy-cleanup.ts';
import { openDeployable } from '../src/runtime/deployable.ts';
import { fifoService } from '../src/runtime/sink-services.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { type HttpFunction, httpFunction } from './http.ts';
import { loadSink } from './sink.ts';

/** Runs the sink once, when a message is due, and in the order of its stream or ordering key. */
export async function startRoute(environment: Environment, folder: string): Promise<HttpFunction> {
  const runtime = await openDeployable('route', environment);
  const service = await fifoService(runtime, await loadSink(runtime, folder));
  return httpFunction(withCopyCleanup(runtime, service));
}
