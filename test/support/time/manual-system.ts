import { type ManualTime, manualTime } from '../../../src/emulator/core/time.ts';
import type { System } from '../../../src/shared/core/ports.ts';

/** A system with a manual clock, sequential ids, and a `random` that always returns 0.5. */
export function manualSystem(): System & { readonly time: ManualTime } {
  const time = manualTime();
  let ids = 0;
  return { time, clock: time, randomId: () => `id-${++ids}`, random: () => 0.5 };
}

export type Gate = { readonly opened: Promise<void>; open(): void };

/** A promise that the test resolves by calling `open`. */
export function gate(): Gate {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open };
}

/** Advances manual time in steps of 10 ms until the work settles, for at most 5 s. */
export async function settled<T>(
  { time }: { readonly time: ManualTime },
  work: Promise<T>,
): Promise<T> {
  let done = false;
  const finished = work.finally(() => {
    done = true;
  });
  finished.catch(() => {});
  for (let turn = 0; turn < 500 && !done; turn++) await time.advance(10);
  return finished;
}
