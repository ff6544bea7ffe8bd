import type { Clock } from '../shared/core/ports.ts';

export type Progress = {
  /** From now on it is told what goes on, once that has taken two seconds. */
  begin(what: string): void;
  /** How far it has come. */
  say(step: string): void;
  /** A line of the command's own output, above what is told of its progress. */
  print(line: string): void;
  /** Removes the progress line until its next update. */
  clear(): void;
  /** Shows no progress during the work, such as a question. */
  suspend<T>(work: () => Promise<T>): Promise<T>;
  end(): void;
};

export type ProgressParts = {
  readonly clock: Clock;
  readonly print: (line: string) => void;
  /** Writes to a person's screen; without one nothing is told. */
  readonly terminal: ((text: string) => void) | undefined;
};

const patienceMs = 2_000;
const everyMs = 1_000;
const clearLine = '\r\u001b[K';

/** One line on the terminal that changes in its place, and is gone in the end. */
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
      if (terminal) cancel = clock.after(patienceMs, show);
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
      cancel &&= clock.after(patienceMs, show);
      return result;
    },
    end() {
      cancel?.();
      clear();
    },
  };
}
