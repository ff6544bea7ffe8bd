import type { Clock } from '../shared/core/ports.ts';

export type Progress = {
  /** Starts an activity. Its progress line appears once the activity has taken two seconds. */
  begin(what: string): void;
  /** Sets the current step, which the progress line shows. */
  say(step: string): void;
  /** Prints a line of the command's own output above the progress line. */
  print(line: string): void;
  /** Removes the progress line until its next update. */
  clear(): void;
  /** Hides the progress line while `work` runs, for example during a question. */
  suspend<T>(work: () => Promise<T>): Promise<T>;
  end(): void;
};

export type ProgressParts = {
  readonly clock: Clock;
  readonly print: (line: string) => void;
  /** Writes to the terminal. If absent, no progress is shown. */
  readonly terminal: ((text: string) => void) | undefined;
};

const showAfterMs = 2_000;
const everyMs = 1_000;
const clearLine = '\r\u001b[K';

/** Creates a progress line that is updated in place on the terminal, and erased at the end. */
export function createProgress({ clock, print, terminal }: ProgressParts): Progress {
  let [what, step] = ['', ''];
  let fromMs = 0;
  let isShown = false;
  let cancel: (() => void) | undefined;
  const clear = () => {
    if (isShown) terminal?.(clearLine);
    isShown = false;
  };
  const show = () => {
    terminal?.(
      `${clearLine}${what}${step && `, ${step}`} (${Math.round((clock.monotonicMs() - fromMs) / 1_000)} s)`,
    );
    isShown = true;
    cancel = clock.after(everyMs, show);
  };
  return {
    begin(given) {
      what = given;
      fromMs = clock.monotonicMs();
      if (terminal) cancel = clock.after(showAfterMs, show);
    },
    say(given) {
      step = given;
    },
    print(line) {
      clear();
      print(line);
    },
    clear,
    async suspend(work) {
      cancel?.();
      clear();
      const result = await work();
      fromMs = clock.monotonicMs();
      cancel &&= clock.after(showAfterMs, show);
      return result;
    },
    end() {
      cancel?.();
      clear();
    },
  };
}
