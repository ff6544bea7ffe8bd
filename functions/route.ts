import { withCopyCleanup } from '../src/operator/dead-letters/copy-cleanup.ts';
import type { OpenRuntime } from '../src/runtime/open.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { openDeployable } from './deployable.ts';
import { fifoService } from './fifo.ts';
import { type HttpFunction, httpFunction } from './http.ts';
import type { PushService } from './push-service.ts';
import { loadSink } from './sink.ts';
import type { LoadedSink } from './sink-service.ts';

/** Runs the sink once, when a message is due, and in the order of its stream or ordering key. */
export async function assembleRoute(runtime: OpenRuntime, sink: LoadedSink): Promise<PushService> {
  return {
    ...withCopyCleanup(runtime, await fifoService(runtime, sink)),
    onRefusedShape: (reason) => runtime.log.error({ reason }, 'push request rejected'),
  };
}

export async function startRoute(environment: Environment, folder: string): Promise<HttpFunction> {
  const runtime = await openDeployable('route', environment);
  return httpFunction(await assembleRoute(runtime, await loadSink(runtime, folder)));
}
