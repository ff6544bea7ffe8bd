import { script } from '@bomb.sh/tab';
import { UsageError } from './command-line/failure.ts';
import type { Invocation } from './command-line/invocation.ts';

const shells = ['bash', 'zsh', 'fish', 'powershell'];

/**
 * Prints the shell's completion script, which calls `pubsub-toolkit complete` at each press of the
 * tab key.
 */
export function runCompletion({ operands: [shell = ''] }: Invocation<'completion'>): void {
  if (!shells.includes(shell))
    throw new UsageError(
      `"${shell}" is not a supported shell; it must be one of ${shells.join(', ')}`,
    );
  script(shell, 'pubsub-toolkit', 'pubsub-toolkit');
}
