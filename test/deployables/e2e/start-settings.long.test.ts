import { describe, expect, test } from 'vitest';
import { targets } from '../../../functions/targets.ts';
import { startAppEngine, startFunction } from '../../support/processes/deployables.ts';
import {
  badSettings,
  type Name,
  project,
  refusal,
  withoutAppEngine,
} from '../support/start-cases.ts';

/**
 * Runs the startup steps that the named function runs before it listens. They run in this process,
 * because a child process takes a second to start.
 */
const startHere = (name: Name, env: Record<string, string>) =>
  targets[name](env, import.meta.dirname).then(() => ({ kill: () => Promise.resolve() }));

describe('a deployable that cannot work does not start, and says why in one sentence', () => {
  test.each(badSettings)('%s', async (_, name, env, expected) => {
    expect(await refusal(startHere(name, env))).toMatch(expected);
  });

  test.each(withoutAppEngine.slice(0, 1))('App Engine without %s', async (_, env, expected) => {
    expect(await refusal(startAppEngine(env))).toMatch(expected);
  });

  test('an unknown FUNCTION_TARGET', async () => {
    expect(await refusal(startFunction('relay' as 'fifo', project))).toMatch(
      /ended with 1: .*FUNCTION_TARGET is "relay"; it must be one of dedup, delay, fifo/,
    );
  });
});
