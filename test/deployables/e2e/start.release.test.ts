import { describe, expect, test } from 'vitest';
import { startAppEngine, startFunction } from '../../support/processes/deployables.ts';
import { badSettings, refusal, withoutAppEngine } from '../support/start-cases.ts';

// `start-settings.long.test.ts` checks the messages of the functions without starting a process for
// each, so one case for each function is enough here.
const onePerFunction = [...new Map(badSettings.map((row) => [row[1], row])).values()];

describe('a built deployable with bad settings exits with code 1 and says why', () => {
  test.each(onePerFunction)('%s', async (_, name, env, expected) => {
    const message = await refusal(startFunction(name, env));
    expect(message).toMatch(expected);
    expect(message).toMatch(/ended with 1/);
  });

  test.each(withoutAppEngine.slice(1))('App Engine without %s', async (_, env, expected) => {
    expect(await refusal(startAppEngine(env))).toMatch(expected);
  });
});
