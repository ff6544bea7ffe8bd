import { runRedrive } from '../../../src/cli/redrive/command.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import { invocationOf } from '../../support/data/invocation.ts';

/** Runs `redrive --as accept-new` on a subscription, and returns its output. */
export async function acceptNew(
  environment: Environment,
  subscription: string,
  ...flags: string[]
): Promise<string> {
  const lines: string[] = [];
  await runRedrive(
    invocationOf('redrive', [
      '--subscription',
      subscription,
      '--as',
      'accept-new',
      '--yes',
      ...flags,
    ]),
    environment,
    (line) => lines.push(line),
  );
  return lines.join('\n');
}
