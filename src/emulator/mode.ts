import type { PubsubOptions } from './pubsub/service.ts';

/** Which of Google Cloud's restrictions the emulator enforces. `production` implies `strict`. */
export type Mode = { readonly strict: boolean; readonly production: boolean };

type ModeOptions = Partial<Mode> & {
  readonly pubsub?: Pick<PubsubOptions, 'ordering' | 'exactlyOnce'>;
};

/** @throws Error that names the option to change */
export function modeOf({ production = false, strict = production, pubsub }: ModeOptions): Mode {
  for (const [name, value] of Object.entries({ production, strict }))
    if (typeof value !== 'boolean')
      throw new Error(`${name} is ${JSON.stringify(value)}; it must be true or false`);
  if (!production) return { strict, production };
  if (!strict) throw new Error('production mode includes strict mode; remove strict: false');
  if (pubsub?.ordering === 'strict')
    throw new Error(
      "production mode delivers several messages of an ordering key at once, as Pub/Sub does; remove ordering: 'strict' or --ordering strict",
    );
  if (pubsub?.exactlyOnce === 'clean')
    throw new Error(
      "production mode rejects stale ack ids as Pub/Sub does; remove exactlyOnce: 'clean'",
    );
  return { strict, production };
}

/** The variable that makes the toolkit treat a production-mode emulator like Google Cloud. */
export const modeVariables = (production: boolean): Readonly<Record<string, string>> =>
  production ? { PTK_EMULATOR_MODE: 'production' } : {};
