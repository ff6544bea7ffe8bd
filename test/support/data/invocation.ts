import type { CommandName } from '../../../src/cli/command-line/definitions.ts';
import type { Invocation } from '../../../src/cli/command-line/invocation.ts';
import { parseCommandLine } from '../../../src/cli/parser.ts';

/**
 * Parses arguments with the real CLI parser and returns the result, for tests that check the
 * arguments without running the command.
 */
export function invocationOf<Name extends CommandName>(
  name: Name,
  args: readonly string[],
): Invocation<Name> {
  const invocation = parseCommandLine([name, ...args], () => {});
  if (invocation?.name !== name) throw new Error(`${name} ${args.join(' ')} runs no command`);
  return invocation as unknown as Invocation<Name>;
}
