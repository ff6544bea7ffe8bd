import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { until } from '../support/time/until.ts';
import { commandFor, openScriptedCloud } from './support/scripted-cloud.ts';

const command = commandFor('acme-test');
const longPause = { waitSeconds: 99_999 };

function fail(count: number): never {
  throw new Error(`unheard-of error ${count} ${'and so on '.repeat(600)}`);
}

describe('a failed apply', () => {
  test('is repeated twice after a pause, and the report has all three errors', async () => {
    const startsAtMs: number[] = [];
    const cloud = await openScriptedCloud({
      waitSeconds: 20,
      apply(count) {
        startsAtMs.push(performance.now());
        fail(count);
      },
    });
    const { code, output } = await cloud.terminal.attempt(command);
    expect([code, cloud.applies.length], output).toEqual([1, 3]);
    const [first = 0, second = 0, third = 0] = startsAtMs;
    expect(Math.min(second - first, third - second)).toBeGreaterThanOrEqual(1_000);
    expect(cloud.report()).toMatch(/error 1 .*error 2 .*Error:.*error 3 /s);
    expect(cloud.kept()).toEqual([]);
  });

  test('is followed by the checks if the third attempt passes', async () => {
    const cloud = await openScriptedCloud({ apply: (count) => count === 3 || fail(count) });
    await cloud.terminal.attempt(command);
    expect(cloud.report()).toMatch(/\| apply \| passed .*\n\| second plan \| passed /);
  });

  test('is not repeated after Ctrl-C during the pause', async () => {
    const cloud = await openScriptedCloud({ ...longPause, apply: fail });
    const run = cloud.terminal.start(command);
    await until('the apply has failed', () => run.output().includes('error 1'));
    expect([await run.stop('SIGINT'), cloud.applies.length]).toEqual([130, 1]);
    expect(cloud.report()).toMatch(/apply \| interrupted.*destroy \| passed.*error 1 /s);
  });

  test('is not repeated if Ctrl-C has ended it', async () => {
    const cloud = await openScriptedCloud({ apply: () => new Promise(() => {}) });
    const run = cloud.terminal.start(command);
    await until('the apply has started', () => cloud.applies.length > 0);
    expect([await run.stop('SIGINT'), cloud.applies.length]).toEqual([130, 1]);
    expect(cloud.report()).not.toContain('Attempt 1');
  });
});

test.each([
  ['roles/logging.logWriter', false],
  ['roles/artifactregistry.writer', false],
  ['roles/editor', true],
])(
  "without an application, and with the default account's %s, the run manages that account's grants: %s",
  async (role, manages) => {
    const members = ['serviceAccount:acme-test@appspot.gserviceaccount.com'];
    const cloud = await openScriptedCloud({
      policy: { bindings: [{ role, members }] },
      apply: fail,
    });
    const { output } = await cloud.terminal.attempt(command);
    expect(cloud.applies[0]?.app_engine).toMatchObject({
      create: true,
      grant_default_account: manages,
    });
    expect(output.includes('changes none of its roles')).toBe(!manages);
  },
);

describe('beside a run that is applying', () => {
  /**
   * Starts the script, and leaves it hanging in its first `terraform apply`, with an empty state.
   */
  async function applying() {
    let state = '';
    const cloud = await openScriptedCloud({
      apply(count, workspace) {
        if (count > 1) fail(count);
        state = join(workspace, 'terraform.tfstate');
        writeFileSync(state, '');
        return new Promise(() => {});
      },
    });
    const first = cloud.terminal.start(command);
    await until('the apply has started', () => state !== '');
    return { cloud, first, state };
  }

  test('a run in the same project is refused, and a run in another project is not', async () => {
    const { cloud, first, state } = await applying();
    const same = await cloud.terminal.attempt(command);
    expect([same.code, existsSync(state)], same.output).toEqual([2, true]);

    // A state with resources must not make the second run advise a cleanup, which would destroy the
    // deployment that the first run is using.
    writeFileSync(state, '{"resources":[{"mode":"managed"}]}');
    const later = await cloud.terminal.attempt(command);
    expect(later.output).toMatch(/^Another run is using the project acme-test/);

    const other = await cloud.terminal.attempt(commandFor('acme-test-2'));
    expect([other.code, existsSync(state)], other.output).toEqual([1, true]);
    await first.stop('SIGINT');
    expect(cloud.kept()).toEqual([]);
  });

  test('a run starts once that run has been killed', async () => {
    const { cloud, first } = await applying();
    await first.stop('SIGKILL');
    const { code, output } = await cloud.terminal.attempt(command);
    expect([code, cloud.kept()], output).toEqual([1, []]);
  });
});
