import { withCopyCleanup } from '../src/runtime/admin/copy-cleanup.ts';
import { createInputRecorder } from '../src/runtime/delays/input-topics.ts';
import { openDeployable } from '../src/runtime/deployable.ts';
import { delayService } from '../src/runtime/services.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { type HttpFunction, httpFunction } from './http.ts';

/** Turns messages with a due time into tasks. */
export async function startDelay(environment: Environment): Promise<HttpFunction> {
  const runtime = await openDeployable('delay', environment);
  const service = await delayService(runtime, createInputRecorder(runtime));
  return httpFunction(withCopyCleanup(runtime, service));
}
