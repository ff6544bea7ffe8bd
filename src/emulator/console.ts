import type { IncomingMessage, RequestListener } from 'node:http';
import type { Emulator } from './server.ts';

/** Whether a request is for the web console. */
export const isConsole = ({ url = '' }: IncomingMessage): boolean => /^\/console(\/|\?|$)/.test(url);

/** The web console, which is loaded with the first request for it: the emulator needs nothing of the library. */
export function consoleOf(emulator: () => Emulator | undefined, hosts: readonly string[]): RequestListener {
  let loading: Promise<RequestListener> | undefined;
  const load = async (): Promise<RequestListener> => {
    const running = emulator();
    if (!running) throw new Error('the emulator is starting');
    const { emulatorConsole } = await import('../console/emulator-mount.ts');
    return emulatorConsole(running, hosts);
  };
  return (request, response) => {
    loading ??= load();
    loading.then(
      (listener) => listener(request, response),
      (error: Error) => {
        // The next request tries again.
        loading = undefined;
        response.writeHead(503, { 'content-type': 'text/plain' }).end(`${error.message}\n`);
      },
    );
  };
}
