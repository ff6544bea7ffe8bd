import { configOfOptions, toolkitOf } from '../src/connect/toolkit.ts';
import { configOf } from '../src/runtime/config/config.ts';
import { createTaskCalls } from '../src/runtime/delays/task-calls.ts';
import { createRuntime } from '../src/runtime/runtime.ts';
import { delayService, releaseService } from '../src/runtime/services.ts';
import { dedupService, fifoService } from '../src/runtime/sink-services.ts';
import { deadLetter } from '../src/shared/core/delivery.ts';
import { ToolkitError } from '../src/shared/core/errors.ts';
import { firestoreStore } from '../src/shared/firestore/store.ts';
import { retry } from '../src/shared/retries/verdict.ts';

export const currentLibrary = {
  configOf,
  configOfOptions,
  createRuntime,
  toolkitOf,
  firestoreStore,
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
 * version 0.3.0 to it in `released.ts`.
 */
export type Library = typeof currentLibrary;

export const isCurrent = ({ library }: { readonly library: Library }): boolean =>
  library === currentLibrary;
