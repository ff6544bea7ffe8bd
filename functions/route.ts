import { withCopyCleanup } from '../src/operator/dead-letters/copy-cleanup.ts';
import type { OpenRuntime } from '../src/runtime/open.ts';
import { fifoService } from './fifo.ts';
import type { PushService } from './push-service.ts';
import type { LoadedSink } from './sink-service.ts';

/** Runs the sink once, when a message is due, and in the order of its stream or ordering key. */
export async function assembleRoute(runtime: OpenRuntime, sink: LoadedSink): Promise<PushService> {
  return {
    ...withCopyCleanup(runtime, await fifoService(runtime, sink)),
    onRefusedShape: (reason) => runtime.log.error({ reason }, 'push request rejected'),
  };
}
