import { readSettings, settings } from '../../../src/runtime/config/settings.ts';
import { type OptionTable, readOptions } from '../../../src/shared/core/options.ts';
import { dedupOptions } from '../../../src/shared/dedup/options.ts';
import { delayOptions } from '../../../src/shared/delay/options.ts';
import { fifoOptions } from '../../../src/shared/fifo/options.ts';
import { outboxOptions } from '../../../src/shared/outbox/options.ts';
import { type Deployable, deployedIn } from './deployables.ts';
import type { Rule } from './world.ts';

/** The numeric options that each deployable reads. */
export const optionsOf: Readonly<Record<Deployable, readonly OptionTable[]>> = {
  dedup: [dedupOptions],
  fifo: [fifoOptions, dedupOptions, outboxOptions],
  route: [fifoOptions, dedupOptions, outboxOptions],
  delay: [delayOptions],
  appengine: [delayOptions],
  release: [delayOptions],
};

const namesIn = (table: OptionTable): readonly string[] =>
  Object.values(table).map(({ env }) => env);
/** Every environment variable that some deployable reads. */
export const declaredNames: ReadonlySet<string> = new Set([
  ...Object.keys(settings),
  ...Object.values(optionsOf).flat().flatMap(namesIn),
]);

export const environmentRules: readonly Rule[] = [
  {
    name: 'every environment variable is a setting or an option of its deployable',
    findings: (world) =>
      deployedIn(world).flatMap(({ kind, address, environment }) => {
        const read = new Set([...Object.keys(settings), ...optionsOf[kind].flatMap(namesIn)]);
        return Object.keys(environment)
          .filter((name) => !read.has(name))
          .map((name) => `${address}: ${kind} reads no ${name}`);
      }),
  },
  {
    name: 'every deployable starts with its environment',
    findings: (world) =>
      deployedIn(world).flatMap(({ kind, address, environment }) => {
        const reason = refusalOf(() => {
          readSettings(kind, environment);
          for (const table of optionsOf[kind]) readOptions(table, {}, environment);
        });
        return reason === undefined ? [] : [`${address}: ${reason}`];
      }),
  },
];

function refusalOf(read: () => void): string | undefined {
  try {
    read();
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
