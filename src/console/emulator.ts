import type { RequestListener } from 'node:http';
import type { Time } from '../emulator/core/time.ts';
import {
  type Emulator,
  type EmulatorOptions,
  type Routes,
  startEmulator as startWithRoutes,
} from '../emulator/server.ts';
import { checkedOptions } from '../shared/core/option-checks.ts';
import { emulatorShape } from './emulator-options.ts';

/**
 * Starts Pub/Sub, Firestore and Cloud Tasks in this process, on loopback unless `host` says
 * otherwise.
 *
 * @throws INVALID_SETTINGS for an unknown option
 * @throws Error if a port is in use, the data folder cannot be used, or a fault rule, host or URL
 *   is invalid; the message names the cause
 */
export async function startEmulator<T extends Time = Time>(
  options: EmulatorOptions & { time?: T } = {},
): Promise<Emulator<T>> {
  const checked = checkedOptions('startEmulator', options, emulatorShape);
  return await startWithRoutes(checked, consoleRoutes());
}

/**
 * Serves `/console/`. The console's code is loaded with the first request, so that starting an
 * emulator does not load the library.
 */
export function consoleRoutes(): Routes {
  let listener: RequestListener | undefined;
  return ({ url = '' }, emulator, hosts) => {
    if (!/^\/console(\/|\?|$)/.test(url)) return undefined;
    return async (request, response) => {
      try {
        const { emulatorConsole } = await import('./emulator-mount.ts');
        listener ??= emulatorConsole(emulator, hosts);
      } catch (error) {
        return response
          .writeHead(503, { 'content-type': 'text/plain' })
          .end(`${(error as Error).message}\n`);
      }
      return listener(request, response);
    };
  };
}
