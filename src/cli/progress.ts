import { recordsRead } from '../shared/backends/records-read.ts';
import type { Clock } from '../shared/core/ports.ts';

export type Progress = ReturnType<typeof createProgress>;

export type ProgressParts = {
  readonly clock: Clock;
  readonly print: (line: string) => void;
  /** Writes to the terminal. If absent, no progress is shown. */
  readonly terminal: ((text: string) => void) | undefined;
};

const showAfterMs = 2_000;
/** A command that has read fewer is waiting for something else. */
const fewestShownRecords = 1_000;
const everyMs = 1_000;
const clearLine = '\r\u001b[K';

/** Creates a progress line that is updated in place on the terminal, and erased at the end. */
export function createProgress({ clock, print, terminal }: ProgressParts) {
  let [what, step] = ['', ''];
  let fromMs = 0;
  let isShown = false;
  let cancel: (() => void) | undefined;
  const clear = () => {
    if (isShown) terminal?.(clearLine);
    isShown = false;
  };
  let records = 0;
  const count = (read: unknown) => {
    records += Number(read);
  };
  if (terminal) recordsRead.subscribe(count);
  const show = () => {
    const detail = step || (records < fewestShownRecords ? '' : `${records} records read`);
    terminal?.(
      `${clearLine}${what}${detail && `, ${detail}`} (${Math.round((clock.monotonicMs() - fromMs) / 1_000)} s)`,
    );
    isShown = true;
    cancel = clock.after(everyMs, show);
  };
  return {
    /** Starts an activity. Its progress line appears once the activity has taken two seconds. */
    begin(given: string) {
      what = given;
      fromMs = clock.monotonicMs();
      if (terminal) cancel = clock.after(showAfterMs, show);
    },
    /** Sets the current step, which the progress line shows in place of the records read. */
    say(given: string) {
      step = given;
    },
    /** Prints a line of the command's own output above the progress line. */
    print(line: string) {
      clear();
      print(line);
    },
    /** Removes the progress line until its next update. */
    clear,
    /** Hides the progress line while `work` runs, for example during a question. */
    async suspend<T>(work: () => Promise<T>): Promise<T> {
      cancel?.();
      clear();
      const result = await work();
      fromMs = clock.monotonicMs();
      cancel &&= clock.after(showAfterMs, show);
      return result;
    },
    end() {
      recordsRead.unsubscribe(count);
      cancel?.();
      clear();
    },
  };
}
