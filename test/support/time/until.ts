import waitFor from 'p-wait-for';

/** A timeout that only a hang can reach, even on a busy machine. */
export const hangMs = 90_000;

/**
 * Waits for a condition, in code that runs outside Vitest; inside it, use `vi.waitUntil` or
 * `expect.poll`.
 *
 * @param what completes the sentence "timed out waiting until …"
 * @throws Error if the condition is still false after `timeoutMs`
 */
export function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = hangMs,
  intervalMs = 20,
): Promise<void> {
  return waitFor(condition, {
    interval: intervalMs,
    timeout: { milliseconds: timeoutMs, message: `timed out waiting until ${what}` },
  });
}
