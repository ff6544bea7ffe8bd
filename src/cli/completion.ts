import { script } from '@bomb.sh/tab';
import { UsageError } from './common/failure.ts';

const shells = ['bash', 'zsh', 'fish', 'powershell'];

/** Prints the script by which a shell asks this command, at each press of the tab key, what may come next. */
export function runCompletion([shell = '']: readonly string[]): void {
  if (!shells.includes(shell)) throw new UsageError(`"${shell}" is no shell that it knows; it must be one of ${shells.join(', ')}`);
  script(shell, 'pubsub-toolkit', 'pubsub-toolkit');
}
