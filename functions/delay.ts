import { openDeployable } from '../src/runtime/deployable.ts';
import { delayService } from '../src/runtime/services.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { type HttpFunction, httpFunction } from './http.ts';

/** Turns messages with a due time into tasks. */
export const startDelay = async (environment: Environment): Promise<HttpFunction> =>
  httpFunction(await delayService(await openDeployable('delay', environment)));
