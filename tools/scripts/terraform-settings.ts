import { settings } from '../../src/runtime/config/settings.ts';
import type { OptionTable } from '../../src/shared/core/options.ts';
import { dedupOptions } from '../../src/shared/dedup/options.ts';
import { delayOptions } from '../../src/shared/delay/options.ts';
import { fifoOptions } from '../../src/shared/fifo/options.ts';
import { outboxOptions } from '../../src/shared/outbox/options.ts';

/**
 * The values that a variable accepts, in the format that `terraform/rules.tf` reads. An empty
 * object accepts any text.
 */
type Allowed =
  | { readonly one_of: readonly string[] }
  | { readonly range: readonly [number, number] }
  | { readonly pattern: string }
  | object;

/**
 * The text settings that a user may set, because a deployable reads them and no resource depends on
 * them.
 */
const texts = {
  dedup: /^(CONSUMER|SINK_\w+|SUBSCRIPTION|ERROR_DETAILS|LOG_LEVEL|PROBE_TIMEOUT_MS|DEDUP_\w+)$/,
  fifo: /^(CONSUMER|SINK_\w+|SUBSCRIPTION|ERROR_DETAILS|LOG_LEVEL|PROBE_TIMEOUT_MS|DEDUP_\w+|FIFO_\w+)$/,
  route:
    /^(SINK_(AUDIENCE|IDEMPOTENCY_KEY)|ERROR_DETAILS|LOG_LEVEL|PROBE_TIMEOUT_MS|DEDUP_\w+|FIFO_\w+)$/,
  delay: /^(DELAY_LEDGER|LOG_LEVEL|PROBE_TIMEOUT_MS)$/,
  release: /^(RELEASE_TOKEN|LOG_LEVEL|PROBE_TIMEOUT_MS)$/,
} as const;

export type Configured = keyof typeof texts;

const numbers: Readonly<Record<Configured, readonly OptionTable[]>> = {
  dedup: [dedupOptions],
  fifo: [fifoOptions, dedupOptions, outboxOptions],
  route: [fifoOptions, dedupOptions, outboxOptions],
  delay: [delayOptions],
  release: [delayOptions],
};

/** Settings that Terraform derives from other variables. */
const computed = new Set(['DEDUP_TTL_SECONDS']);
/** A route's guarantees or its `timeout_seconds` determine these. */
const fixedOnRoutes = /^(FIFO_EARLY|DEDUP_(MODE|ON_OUTAGE|LEASE_MS|MAX_RUN_MS))$/;

/** For each deployable, the names that `var.settings` accepts, and their allowed values. */
export function allowedSettings(): Readonly<Record<Configured, Readonly<Record<string, Allowed>>>> {
  const of = (deployable: Configured) => {
    const named = Object.entries(settings)
      .filter(([name]) => texts[deployable].test(name))
      .map(([name, setting]): [string, Allowed] => [
        name,
        {
          ...('oneOf' in setting && { one_of: setting.oneOf }),
          ...('pattern' in setting && { pattern: setting.pattern.source.replaceAll('\\/', '/') }),
        },
      ]);
    const ranged = numbers[deployable].flatMap((table) =>
      Object.values(table).flatMap(({ env, everyEnv, min, max }) =>
        [everyEnv ?? env, env].map((name): [string, Allowed] => [name, { range: [min, max] }]),
      ),
    );
    const isFixed = (name: string) =>
      computed.has(name) || (deployable === 'route' && fixedOnRoutes.test(name));
    return Object.fromEntries([...named, ...ranged].filter(([name]) => !isFixed(name)));
  };
  return {
    dedup: of('dedup'),
    fifo: of('fifo'),
    route: of('route'),
    delay: of('delay'),
    release: of('release'),
  };
}

/** `terraform/settings.json`: one line for each name. */
export function renderSettings(): string {
  const line = ([name, allowed]: readonly [string, Allowed]) => {
    const members = Object.entries(allowed).map(
      ([key, value]) => `${JSON.stringify(key)}: ${inLine(value)}`,
    );
    return `    ${JSON.stringify(name)}: ${members.length > 0 ? `{ ${members.join(', ')} }` : '{}'}`;
  };
  const groups = Object.entries(allowedSettings()).map(
    ([deployable, names]) =>
      `  ${JSON.stringify(deployable)}: {\n${Object.entries(names).map(line).join(',\n')}\n  }`,
  );
  return `{\n${groups.join(',\n')}\n}\n`;
}

const inLine = (value: unknown): string =>
  Array.isArray(value)
    ? `[${value.map((element) => JSON.stringify(element)).join(', ')}]`
    : JSON.stringify(value);
