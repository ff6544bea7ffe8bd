import waitFor from 'p-wait-for';

/** Prints how long it took since the start. */
export function timing(): (what: string) => void {
  const startMs = performance.now();
  return (what) => console.log(`${((performance.now() - startMs) / 1_000).toFixed(1)} s: ${what}`);
}

/**
 * Like `until` of test/support, but returns false on timeout, so that the caller can report a
 * finding. The limit should only end a hang.
 */
export async function holds(
  withinMs: number,
  isSo: () => boolean | Promise<boolean>,
  intervalMs = 50,
): Promise<boolean> {
  let held = false;
  const check = async () => {
    held = await isSo();
    return held;
  };
  await waitFor(check, {
    interval: intervalMs,
    timeout: { milliseconds: withinMs, fallback: () => {} },
  });
  return held;
}
