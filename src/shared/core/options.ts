import { invalid } from './errors.ts';

/** Environment variables, as `process.env` has them. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** The single source for each option's default, range, environment variable and description. */
export type OptionTable = Readonly<Record<string, NumberOption>>;
export type NumberOption = {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  readonly env: string;
  /**
   * A variable that sets this option for all features. The feature's own `env` takes precedence.
   */
  readonly everyEnv?: string;
  readonly about: string;
};

export type Options<Table extends OptionTable> = { readonly [Name in keyof Table]: number };

/** The option that limits how long a feature waits for its store. */
export const storeTimeout = (env: string) => ({
  default: 10_000,
  min: 100,
  max: 60_000,
  env,
  everyEnv: 'STORE_TIMEOUT_MS',
  about:
    'How long to wait for the store to respond or confirm a write before the message is nacked. Large payloads get this much time per 4 MB.',
});

/**
 * Resolves each option from its explicit value, then the environment, then the default.
 * @throws INVALID_SETTINGS with the option's name, value and range
 */
export function readOptions<Table extends OptionTable>(
  table: Table,
  explicit: Partial<Options<Table>> = {},
  environment: Environment = {},
): Options<Table> {
  const values: Record<string, number> = {};
  for (const [name, option] of Object.entries(table)) {
    const env =
      environment[option.env] === undefined && option.everyEnv ? option.everyEnv : option.env;
    const text = environment[env];
    const [source, value] =
      explicit[name] !== undefined
        ? [name, explicit[name]]
        : text !== undefined
          ? [env, wholeNumber(text)]
          : [name, option.default];
    if (!Number.isInteger(value) || value < option.min || value > option.max) {
      const shown = explicit[name] ?? JSON.stringify(text);
      throw invalid(
        `${source} is ${shown}; it must be a whole number from ${option.min} to ${option.max}`,
      );
    }
    values[name] = value;
  }
  for (const name of Object.keys(explicit)) {
    if (!Object.hasOwn(table, name))
      throw invalid(`there is no option ${name}; there are ${Object.keys(table).join(', ')}`);
  }
  return values as Options<Table>;
}

const wholeNumber = (text: string): number => (/^\d{1,15}$/.test(text) ? Number(text) : Number.NaN);

/** Removes the white space and quotes that `echo`, editors and env files leave around a value. */
export function trimAndUnquote(text: string): string {
  const trimmed = text.trim();
  return (/^(["'])(.*)\1$/s.exec(trimmed)?.[2] ?? trimmed).trim();
}
