import { dedupService } from '../../../functions/dedup.ts';
import { delayService } from '../../../functions/delay.ts';
import { fifoService } from '../../../functions/fifo.ts';
import { releaseService } from '../../../functions/release.ts';
import { configOfOptions, toolkitOf } from '../../../src/connect/toolkit.ts';
import type { Operator } from '../../../src/operator/operator.ts';
import { operatorOf } from '../../../src/operator/operator.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { createTaskCalls } from '../../../src/runtime/delays/task-calls.ts';
import type { Runtime } from '../../../src/runtime/runtime.ts';
import { createRuntime } from '../../../src/runtime/runtime.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { deadLetter } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { createSemaphore } from '../../../src/shared/execution/semaphore.ts';
import { retry } from '../../../src/shared/failures/retries/verdict.ts';

export const currentLibrary = {
  configOf,
  configOfOptions,
  createRuntime,
  toolkitOf,
  operatorOf,
  firestoreStore,
  createSemaphore,
  dedupService,
  delayService,
  fifoService,
  releaseService,
  createTaskCalls,
  deadLetter,
  retry,
  ToolkitError,
};

/**
 * The toolkit as installed on a simulated machine. If a name or signature changes here, adapt
 * the released versions to it in `released-versions.ts`.
 */
export type Library = typeof currentLibrary;

/** The commands of the CLI, on a runtime of the machine's version. */
export const operatorOn = <Transaction>(
  library: Library,
  runtime: Runtime<Transaction>,
): Operator =>
  library.operatorOf({
    ...runtime,
    pubsub: () => Promise.reject(new Error('this account may not list subscriptions')),
  });
