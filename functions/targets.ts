import { withCopyCleanup } from '../src/operator/dead-letters/copy-cleanup.ts';
import type { OpenRuntime } from '../src/runtime/open.ts';
import type { sinkFunctions } from '../src/shared/core/names.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { dedupService } from './dedup.ts';
import { assembleDelay } from './delay.ts';
import { openDeployable } from './deployable.ts';
import { fifoService } from './fifo.ts';
import { httpFunction } from './http.ts';
import { startRelease } from './release.ts';
import { assembleRoute } from './route.ts';
import { loadSink } from './sink.ts';
import type { LoadedSink } from './sink-service.ts';

type SinkFunction = (typeof sinkFunctions)[number];

export async function assembleWithSink(kind: SinkFunction, runtime: OpenRuntime, sink: LoadedSink) {
  if (kind === 'route') return assembleRoute(runtime, sink);
  const serviceOf = kind === 'fifo' ? fifoService : dedupService;
  return withCopyCleanup(runtime, await serviceOf(runtime, sink));
}

const startWithSink = (kind: SinkFunction) => async (environment: Environment, folder: string) => {
  const runtime = await openDeployable(kind, environment);
  return httpFunction(await assembleWithSink(kind, runtime, await loadSink(runtime, folder)));
};

/** Starts each function that `FUNCTION_TARGET` can name. */
export const targets = {
  dedup: startWithSink('dedup'),
  delay: async (environment: Environment) =>
    httpFunction(await assembleDelay(await openDeployable('delay', environment))),
  fifo: startWithSink('fifo'),
  release: startRelease,
  route: startWithSink('route'),
};
