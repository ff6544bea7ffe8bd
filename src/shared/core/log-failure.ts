import { textOf } from './errors.ts';
import type { Log } from './ports.ts';

/** A `catch` callback for work whose failure is only logged. */
export const logFailure =
  (log: Log, level: keyof Log, text: string, fields?: object) => (error: unknown) =>
    void log[level]({ ...fields, reason: textOf(error) }, text);
