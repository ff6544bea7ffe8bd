import { programs } from '../../src/runtime/config/config.ts';
import type { Program } from '../../src/runtime/config/settings.ts';
import { pullOptions } from '../../src/shared/backends/transports/pull.ts';
import type { OptionTable } from '../../src/shared/core/options.ts';
import { dedupOptions, versionedOptions } from '../../src/shared/dedup/options.ts';
import { delayOptions } from '../../src/shared/delay/options.ts';
import { fifoOptions } from '../../src/shared/fifo/options.ts';
import { outboxOptions } from '../../src/shared/outbox/options.ts';

export const optionTables: Readonly<Record<string, OptionTable>> = {
  dedupOptions,
  versionedOptions,
  pullOptions,
  fifoOptions,
  outboxOptions,
  delayOptions,
};

const variablesOf = <Table extends OptionTable>(
  table: Table,
  ...unused: (keyof Table)[]
): string[] =>
  Object.entries(table).flatMap(([name, { env, everyEnv }]) =>
    unused.includes(name) ? [] : [env, everyEnv ?? env],
  );

/** Results are kept only for `replay`, which no deployable has. */
const dedup = variablesOf(dedupOptions, 'maxResultBytes');
const fifo = [...dedup, ...variablesOf(fifoOptions), ...variablesOf(outboxOptions, 'relayPollMs')];
const release = variablesOf(delayOptions, 'defaultMs', 'holdMs');

const numbers: Partial<Record<Program, readonly string[]>> = {
  dedup,
  fifo,
  route: fifo,
  delay: variablesOf(delayOptions, 'maxAttempts'),
  appengine: release,
  release,
  relay: variablesOf(outboxOptions),
};

/** The variables that have an effect on a program. */
export const variablesReadBy = (program: Program): ReadonlySet<string> =>
  new Set([...programs[program].variables, ...(numbers[program] ?? [])]);
