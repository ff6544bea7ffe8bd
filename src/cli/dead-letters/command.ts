import type { Environment } from '../../shared/core/options.ts';
import { readDeadLetterGroups } from '../../shared/dead-letters/groups.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { commandConfig, withRuntime } from '../command-line/with-runtime.ts';
import type { Progress } from '../progress.ts';

export async function runDeadLetters(
  { verb, flags }: Invocation<'dead-letters'>,
  { environment, print }: Progress & { readonly environment: Environment },
) {
  if (verb !== 'groups') throw new UsageError(`${verb} is not available yet`);
  await withRuntime(await commandConfig('redrive', flags, environment), async (runtime) =>
    print(JSON.stringify(await readDeadLetterGroups({ store: await runtime.store() }))),
  );
}
