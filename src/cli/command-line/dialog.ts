import type { UnknownName } from '../../operator/names/known-names.ts';
import type { Log } from '../../shared/core/ports.ts';
import type { Where } from './place.ts';

/**
 * A command's notices and questions to the user, separate from its result. With `--json`, notices
 * go to standard error only before a question, because a script may merge both outputs.
 */
export type Dialog = {
  /** Prints the project and database on standard error, and adds both to all later JSON output. */
  announce(place: Where): void;
  /** Writes a line to standard error. */
  tell(line: string): void;
  warnOfUnknown(name: UnknownName, text: string): void;
  /** Logs a warning. With `--json`, adds it to the field `warnings` of all later output instead. */
  warn(text: string, log: Pick<Log, 'warn'>): void;
  /**
   * Holds back the last line of JSON until `work` ends, so that the line includes every warning.
   */
  withLateWarnings<T>(work: () => Promise<T>): Promise<T>;
  /** Shows the effects and asks whether to continue. Absent without a terminal, and with `--yes` or `--dry-run`. */
  readonly ask: ((effects: readonly string[]) => Promise<boolean>) | undefined;
};

/** Warns through the command's `Dialog`, or through the log if the command has no dialog. */
export const warn = (
  { dialog }: { readonly dialog?: Dialog | undefined },
  log: Log,
  text: string,
): void => (dialog ? dialog.warn(text, log) : log.warn({}, text));

/** The user did not answer yes. */
export class Declined extends Error {}

/**
 * In a terminal, asks for confirmation before a change that cannot be undone.
 * @param preview returns the effects; if there are none, nothing is asked
 * @returns whether the user was asked and has agreed
 * @throws Declined
 */
export async function confirm(
  { dialog }: { readonly dialog?: Dialog },
  preview: () => readonly string[] | Promise<readonly string[]>,
): Promise<boolean> {
  if (!dialog?.ask) return false;
  const effects = await preview();
  if (effects.length === 0) return false;
  if (await dialog.ask(effects)) return true;
  throw new Declined('Nothing was changed.');
}
