import { readSettings, settings } from '../../runtime/config/settings.ts';
import { errorCodeOf, invalid, textOf } from '../../shared/core/errors.ts';
import { type Environment, readOptions } from '../../shared/core/options.ts';
import { dedupOptions } from '../../shared/dedup/options.ts';
import { delayOptions } from '../../shared/delay/options.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { outboxOptions } from '../../shared/outbox/options.ts';
import type { WrongSetting } from './facts.ts';

export type SoundSettings = ReturnType<typeof soundSettings>;

/**
 * Reads all settings, and uses the default for each invalid variable. Also returns what is wrong
 * with each invalid variable.
 */
export function soundSettings(given: Environment) {
  if (!given.GOOGLE_CLOUD_PROJECT)
    throw invalid(
      `GOOGLE_CLOUD_PROJECT is not set; doctor needs it. ${settings.GOOGLE_CLOUD_PROJECT.about}`,
    );
  const wrong: WrongSetting[] = [];
  let environment = given;
  const sound = <T>(read: (environment: Environment) => T): T => {
    for (;;) {
      try {
        return read(environment);
      } catch (error) {
        const name = invalidVariableIn(textOf(error));
        if (errorCodeOf(error) !== 'INVALID_SETTINGS' || environment[name] === undefined)
          throw error;
        wrong.push({ name, why: textOf(error) });
        environment = { ...environment, [name]: undefined };
      }
    }
  };
  const texts = sound((environment) => readSettings('doctor', environment));
  const numbers = {
    dedup: sound((environment) => readOptions(dedupOptions, {}, environment)),
    fifo: sound((environment) => readOptions(fifoOptions, {}, environment)),
    outbox: sound((environment) => readOptions(outboxOptions, {}, environment)),
    delay: sound((environment) => readOptions(delayOptions, {}, environment)),
  };
  return { settings: texts, numbers, wrong, environment };
}

/**
 * The variable that a validation error is about. If variable A needs a missing variable B, this is
 * A.
 */
const invalidVariableIn = (refusal: string): string =>
  /^\w+ is not set; (\w+)=/.exec(refusal)?.[1] ?? /^\w+/.exec(refusal)?.[0] ?? '';
