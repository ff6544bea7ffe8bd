import type { UnknownName } from '../../operator/names/known-names.ts';
import { printable } from '../../shared/core/printable.ts';
import { UsageError } from './failure.ts';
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
  /** Shows the effects and asks whether to continue. Absent without a terminal, and with `--yes` or `--dry-run`. */
  readonly ask: ((effects: readonly string[]) => Promise<boolean>) | undefined;
};

/** The user did not answer yes. */
export class Declined extends Error {}

type Preview = () => readonly string[] | Promise<readonly string[]>;

/**
 * In a terminal, asks for confirmation before a change that cannot be undone.
 * @param preview returns the effects; if there are none, nothing is asked
 * @returns whether the user was asked and has agreed
 * @throws Declined
 */
export async function confirm(
  { dialog }: { readonly dialog?: Dialog },
  preview: Preview,
): Promise<boolean> {
  if (!dialog?.ask) return false;
  const effects = await preview();
  if (effects.length === 0) return false;
  if (await dialog.ask(effects)) return true;
  throw new Declined('Nothing was changed.');
}

/**
 * `confirm` for a change to many messages or streams. Without a terminal, as in a pipe, it needs
 * `--yes`.
 * @throws Declined, UsageError
 */
export async function confirmMany(
  call: {
    readonly dialog?: Dialog;
    readonly flags: { readonly yes: boolean; readonly 'dry-run'?: boolean };
  },
  preview: Preview,
): Promise<void> {
  if (call.dialog?.ask) return void (await confirm(call, preview));
  if (call.flags.yes || call.flags['dry-run']) return;
  const effects = await preview();
  if (effects.length > 0)
    throw new UsageError(
      [
        'nothing was changed; without a terminal, add --yes to confirm, which cannot be undone:',
        ...effects.map(printable),
      ].join('\n'),
    );
}
