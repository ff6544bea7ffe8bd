import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import {
  type Call,
  judge,
  messages,
  publishFlagsOf,
  type Sent,
} from '../../../tools/verify-cloud/decide-messages.ts';
import { optionsOf } from '../../../tools/verify-cloud/decide-options.ts';
import {
  announcementOf,
  appEngineInputOf,
  hasBuildRole,
  isToolkitResource,
  Refusal,
  resourceOf,
} from '../../../tools/verify-cloud/decide-project.ts';
import { outcomeOf, redact, renderReport } from '../../../tools/verify-cloud/decide-report.ts';

describe('options', () => {
  test.each([
    [[]],
    [['--project', '../other']],
    [['--project', 'acme-test', '--region', 'europe']],
    [['--project', 'acme-test', '--force']],
  ])('%j is refused, whatever project the shell names', (args) => {
    expect(() => optionsOf(args, { GOOGLE_CLOUD_PROJECT: 'acme-prod' })).toThrow(Refusal);
  });

  test('a wait that is not a number is refused', () => {
    const shell = { VERIFY_WAIT_SECONDS: '5m' };
    expect(() => optionsOf(['--project', 'acme-test'], shell)).toThrow('VERIFY_WAIT_SECONDS');
  });
});

describe('without any program on PATH', () => {
  const urlOf = (file: string) => new URL(`../../../tools/verify-cloud/${file}`, import.meta.url);
  const node = (...args: readonly string[]) =>
    promisify(execFile)(process.execPath, args, { env: { PATH: '/nonexistent' }, timeout: 10_000 });

  test('--help prints the usage, and succeeds', async () => {
    const { stdout } = await node(fileURLToPath(urlOf('main.ts')), '--help');
    expect(stdout).toContain('--project ID');
  });

  test('the time limit of a missing program does not keep the process alive', async () => {
    const script = `import { runProgram } from '${urlOf('programs.ts')}';
      await runProgram('gcloud', [], { env: process.env, timeoutMs: 600_000 }).catch(console.log);`;
    const { stdout } = await node('--input-type=module', '--eval', script);
    expect(stdout).toContain('gcloud could not be started');
  });
});

describe('the project', () => {
  test.each([
    ['ptk-final', undefined, true],
    ['pubsub-toolkit', undefined, true],
    ['acme-dedup', 'Pub/Sub toolkit dedup: runs the function', true],
    ['shop-caller', 'shop: pushes, tasks and the schedule call the service as this account', true],
    ['orders', undefined, false],
    ['acme-test', 'App Engine default service account', false],
  ])('%s (%s) belongs to the toolkit: %s', (name, displayName, expected) => {
    expect(isToolkitResource({ kind: 'any', name, displayName })).toBe(expected);
  });

  test("App Engine's default account is not the toolkit's, whatever the project's id", () => {
    const accountOf = (email: string) =>
      resourceOf('service account', { name: `projects/ptk-test/serviceAccounts/${email}` });
    const accounts = [
      accountOf('ptk-test@appspot.gserviceaccount.com'),
      accountOf('ptk-verify-sink@ptk-test.iam.gserviceaccount.com'),
    ];
    expect(accounts.map(isToolkitResource)).toEqual([false, true]);
  });

  const application = { location: 'us-central', hasServices: true };
  const permanent = (found: typeof application | undefined) =>
    /never lets(.*)These also/s.exec(
      announcementOf(
        'acme-test',
        'europe-west1',
        appEngineInputOf({ application: found, hasBuildRole: false }, 'europe-west1'),
      ),
    )?.[1];

  test('the announcement names only the permanent resources that this run creates', () => {
    expect(permanent(undefined)).toMatch(/application. Its region, europe-west1.*default service/s);
    expect(permanent({ ...application, hasServices: false })).toMatch(/:\n.*default service/);
    expect(permanent(application)).not.toContain('App Engine');
  });

  test('an existing service and an existing grant are left alone', () => {
    expect(appEngineInputOf({ application, hasBuildRole: true }, 'europe-west1')).toEqual({
      create: false,
      location: 'us-central',
      service: 'ptk-verify',
      grant_default_account: false,
    });
    const policy = (role: string, account = 'acme-test@appspot.gserviceaccount.com') => ({
      bindings: [{ role, members: [`serviceAccount:${account}`] }],
    });
    expect([
      hasBuildRole('acme-test', policy('roles/logging.logWriter'), {}),
      hasBuildRole('acme-test', {}, policy('roles/storage.admin')),
      hasBuildRole('acme-test', policy('roles/editor'), {}),
      hasBuildRole('acme-test', policy('roles/logging.logWriter', 'other@example.com'), {}),
    ]).toEqual([true, true, false, false]);
  });
});

describe('messages', () => {
  const first: Sent = {
    key: 'a',
    path: 'handler',
    delayMs: 1,
    dueAtMs: 100_000,
    order: { by: 'stream', place: 1 },
  };
  const second: Sent = { ...first, key: 'b', dueAtMs: 0, order: { by: 'stream', place: 2 } };
  const call = (key: string, atMs: number, wasReleased = true): Call => ({
    key,
    atMs,
    wasReleased,
    publishedAtMs: 0,
  });

  test.each([
    [[call('b', 100_300), call('a', 100_200)], []],
    [[call('a', 100_200)], ['b did not arrive']],
    [[call('a', 100_200), call('b', 100_300), call('b', 100_400)], ['b arrived 2 times']],
    [[call('a', 100_300), call('b', 100_200)], ['b arrived before a']],
    [[call('a', 98_000), call('b', 100_000)], ['a arrived 2.0 s early']],
    [[call('a', 100_000), call('b', 161_000)], ['b arrived 61.0 s late']],
    [[call('a', 100_000, false), call('b', 100_001)], ['a did not pass the App Engine handler']],
  ])('the calls %j have the violations %j', (calls, violations) => {
    expect(judge([second, second, first], calls, 60_000).violations).toEqual(violations);
  });

  test.each(['route', 'handler'] as const)(
    'the %s step fails if its messages arrive as they were published',
    (path) => {
      const sent = messages[path].map((message): Sent => ({ ...message, dueAtMs: 5_000 }));
      const calls = sent.map(({ key }, index) => call(key, index));
      const violations = judge(sent, calls, 60_000).violations.join();
      for (const text of ['2 times', 'arrived before', 'early']) expect(violations).toContain(text);
    },
  );

  test('a numbered, delayed message has its position and its due time', () => {
    expect(publishFlagsOf(first, 'run-1', 7)).toEqual([
      '--message=a',
      '--attribute=ptk-key=run-1/a,ptk-deliver-at=1970-01-01T00:01:40.000Z,ptk-stream=handler,ptk-seq=1,ptk-epoch=7',
    ]);
  });
});

describe('the report', () => {
  const secrets = { PROJECT_ID: 'acme-test', PROJECT_NUMBER: '424242424242', HOME: '/home/user' };
  const encoded = Buffer.from('projects/acme-test/databases/ptk-verify').toString('base64url');
  const address = 'google_cloud_run_v2_service_iam_member.invoker';

  test.each([
    ['gs://acme-test-ptk-verify-src', 'gs://PROJECT_ID-ptk-verify-src'],
    ['gcf-v2-sources-424242424242-x', 'gcf-v2-sources-PROJECT_NUMBER-x'],
    ['user:a.b+c@example.com, x%40acme-test.iam.gserviceaccount.com', 'user:EMAIL, EMAIL'],
    ['ya29.a-b_c eyJhb.eyJz.c2ln Bearer abc', 'TOKEN TOKEN Bearer TOKEN'],
    ['https://sink-abcde12345-ew.a.run.app', 'https://sink-HASH-ew.a.run.app'],
    ['organizations/1234567 0A1B2C-3D4E5F-6A7B8C', 'organizations/NUMBER BILLING_ACCOUNT'],
    [`?create_composite=${encoded}`, '?create_composite=ENCODED'],
    [`/home/user/x ${address}`, `HOME/x ${address}`],
  ])('%s becomes %s', (text, expected) => {
    expect(redact(text, secrets)).toBe(expected);
  });

  test('a long error is cut after its secrets are replaced', () => {
    const error = `${' .'.repeat(2_497)} acme-test and more`;
    const step = { name: 'apply', status: 'failed', ms: 1_500, notes: [], error } as const;
    const report = renderReport({ facts: {}, steps: [step] }, secrets);
    expect(report).toContain('| apply | failed | 1.5 s |');
    expect(report).toContain('more characters');
    expect(report).not.toContain('acme');
  });

  test('a run with a step that did not run has not passed', () => {
    expect(outcomeOf([{ name: 'route', status: 'not run', ms: 0, notes: [] }])).toBe('interrupted');
  });
});
