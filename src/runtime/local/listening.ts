import { connect } from 'node:net';
import { ToolkitError } from '../../shared/core/errors.ts';
import { memoized } from '../../shared/core/lazy.ts';
import type { Clock, Log } from '../../shared/core/ports.ts';

// Google's clients retry a refused connection, so they time out whether an emulator is down or only
// busy. A plain connection tells the two apart.

export type EmulatedService = 'pubsub' | 'firestore' | 'tasks';
/** The `host:port` of each emulator. */
export type EmulatorAddresses = { readonly [Service in EmulatedService]?: string | undefined };

/** `unreachable` is no proof: a client may know a way to the address, such as a proxy. */
type PortState = 'open' | 'refused' | 'unreachable';

/** How long an emulator that is just starting has before it is reported. */
const startingMs = 3_000;
/** A script may start a command right after the emulator, which can be slow to listen. */
const givingUpMs = 8_000;
const againMs = 250;

export const nothingListensAt = (address: string | undefined): string =>
  `nothing listens at ${address}`;

/** The command that starts an emulator on the ports that the environment variables name. */
export function startEmulatorCommand(emulators: EmulatorAddresses): string {
  const flags = Object.entries(emulators).flatMap(([service, address]) =>
    address ? `--${service}-port ${address.slice(address.lastIndexOf(':') + 1)}` : [],
  );
  return ['npx pubsub-toolkit emulator', ...flags].join(' ');
}

const notRunning = (addresses: readonly string[], emulators: EmulatorAddresses): string =>
  `the emulator is not running: ${nothingListensAt(addresses.join(', '))}; \`${startEmulatorCommand(emulators)}\` starts it`;

/** Connects once. Without `keepsAlive`, the process may exit before the answer. It never rejects. */
export function probePort(
  address: string,
  timeoutMs: number,
  keepsAlive = true,
): Promise<PortState> {
  const url = URL.parse(address.includes('://') ? address : `http://${address}`);
  if (!url) return Promise.resolve('unreachable');
  return new Promise((resolve) => {
    const socket = connect({
      host: url.hostname.replace(/^\[|\]$/g, ''),
      port: Number(url.port || 80),
      timeout: timeoutMs,
    });
    if (!keepsAlive) socket.unref();
    const end = (state: PortState) => {
      socket.destroy();
      resolve(state);
    };
    // A process that is busy itself runs its timers before it looks at its sockets.
    socket.on('timeout', () => setImmediate(end, 'unreachable'));
    socket.on('connect', () => end('open'));
    // The clients differ in their default port.
    socket.on('error', ({ code }: NodeJS.ErrnoException) =>
      end(code === 'ECONNREFUSED' && url.port !== '' ? 'refused' : 'unreachable'),
    );
  });
}

/**
 * Probes until the port is open, or until `untilMs` on the monotonic clock.
 * @param background ends the probes, which then do not keep the process alive either
 */
async function probeStarting(
  address: string,
  clock: Clock,
  untilMs: number,
  background?: AbortSignal,
): Promise<PortState> {
  for (;;) {
    const state = await probePort(address, startingMs, !background);
    if (state === 'open' || clock.monotonicMs() >= untilMs) return state;
    await new Promise<void>((resolve) =>
      clock.after(againMs, resolve, background && { ref: false }),
    );
    if (background?.aborted) return state;
  }
}

/** Precedes the use of a service. @throws SERVICE_UNAVAILABLE */
export type EmulatorCheck = (service: EmulatedService) => Promise<void>;

/** For a program that gives up: fails if a service's emulator refuses connections. Asks once. */
export function requireEmulators(emulators: EmulatorAddresses, clock: Clock): EmulatorCheck {
  const untilMs = clock.monotonicMs() + givingUpMs;
  return memoized(async (service: EmulatedService) => {
    const address = emulators[service];
    if (address && (await probeStarting(address, clock, untilMs)) === 'refused')
      throw new ToolkitError('SERVICE_UNAVAILABLE', notRunning([address], emulators));
  });
}

/**
 * For a program that keeps waiting: warns once if the emulator of a service is not running. It
 * neither rejects nor keeps the process alive.
 */
export async function warnOfStoppedEmulator(
  emulators: EmulatorAddresses,
  services: readonly EmulatedService[],
  { clock, log }: { readonly clock: Clock; readonly log: Log },
  signal: AbortSignal = new AbortController().signal,
): Promise<void> {
  const addresses = [...new Set(services.flatMap((service) => emulators[service] ?? []))];
  const untilMs = clock.monotonicMs() + startingMs;
  const states = await Promise.all(
    addresses.map((one) => probeStarting(one, clock, untilMs, signal)),
  );
  const silent = addresses.filter((_, index) => states[index] !== 'open');
  if (silent.length > 0 && !signal.aborted)
    log.warn({}, `${notRunning(silent, emulators)}. Calls wait for it until they time out`);
}

/** The services that a program with this database may call. */
export const servicesWith = (database: string): EmulatedService[] =>
  database === 'firestore' ? ['pubsub', 'firestore', 'tasks'] : ['pubsub', 'tasks'];
