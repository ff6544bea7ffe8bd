import { withCopyCleanup } from '../src/operator/dead-letters/copy-cleanup.ts';
import { createInputRecorder } from '../src/runtime/delays/input-topics.ts';
import { openDeployable } from '../src/runtime/deployable.ts';
import type { OpenRuntime } from '../src/runtime/open.ts';
import { delayService, type PushService } from '../src/runtime/services.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { type HttpFunction, httpFunction } from './http.ts';

/** Turns messages with a due time into tasks. */
export async function assembleDelay(runtime: OpenRuntime): Promise<PushService> {
  return withCopyCleanup(runtime, await delayService(runtime, createInputRecorder(runtime)));
}

export async function startDelay(environment: Environment): Promise<HttpFunction> {
  return httpFunction(await assembleDelay(await openDeployable('delay', environment)));
}
