import type { Config } from '../../runtime/config/config.ts';
import type { EmulatorSubscription } from './decide-pulls.ts';

const timeoutMs = 5_000;

/**
 * The subscriptions of the toolkit's emulator. It never rejects.
 * @returns `undefined` on Google Cloud, in the emulator's production mode, and if the emulator does
 * not answer or lacks the route, as Google's does
 */
export async function readEmulatorSubscriptions({
  emulators,
  takesShortcuts,
}: Pick<Config, 'emulators' | 'takesShortcuts'>): Promise<
  readonly EmulatorSubscription[] | undefined
> {
  if (!takesShortcuts) return undefined;
  try {
    const signal = AbortSignal.timeout(timeoutMs);
    const response = await fetch(`http://${emulators.pubsub}/subscriptions`, { signal });
    const { subscriptions } = Object(await response.json());
    return Array.isArray(subscriptions) && subscriptions.every(isReport)
      ? subscriptions
      : undefined;
  } catch {
    return undefined;
  }
}

function isReport(value: unknown): boolean {
  const { name, backlog, openPulls, unpulledMs } = Object(value);
  return typeof name === 'string' && [backlog, openPulls, unpulledMs].every(Number.isFinite);
}
