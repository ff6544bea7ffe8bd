import { withCopyCleanup } from '../src/operator/dead-letters/copy-cleanup.ts';
import { createInputRecorder } from '../src/runtime/delays/input-topics.ts';
import type { OpenRuntime } from '../src/runtime/open.ts';
import type { Runtime } from '../src/runtime/runtime.ts';
import { openDelayReceiver } from '../src/runtime/transports/delay-receiver.ts';
import type { PushService } from './push-service.ts';

/**
 * Turns messages with a due time into tasks. `/relay` releases the messages that no task has
 * released.
 * @param onInput called with the topic of each message; it must not reject
 */
export async function delayService<Transaction>(
  runtime: Runtime<Transaction>,
  onInput?: (topic: string) => Promise<void>,
): Promise<PushService> {
  return {
    push: await openDelayReceiver(runtime, onInput),
    isReady: runtime.isReady,
    commands: {
      async '/relay'() {
        const { done, failed } = await runtime.releaseDue().finally(runtime.registration.renewed);
        return { published: done, failed };
      },
    },
  };
}

export async function assembleDelay(runtime: OpenRuntime): Promise<PushService> {
  return withCopyCleanup(runtime, await delayService(runtime, createInputRecorder(runtime)));
}
