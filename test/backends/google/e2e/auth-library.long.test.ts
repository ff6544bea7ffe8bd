import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, describe, expect, test } from 'vitest';
import { startEmulator } from '../../../../src/entry/emulator.ts';
import { startCloudFront } from '../../../support/servers/cloud-front/front.ts';

const library = 'google-auth-library';
const pathOf = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const here = createRequire(import.meta.url);

/**
 * The installed copies of `google-auth-library`. The oldest supported Firestore and Cloud Tasks
 * clients depend on its older major versions.
 */
const copies = [
  createRequire(here.resolve('firestore-oldest')),
  createRequire(here.resolve('tasks-oldest')),
  here,
].map((from) => ({
  version: String(from(`${library}/package.json`).version),
  url: pathToFileURL(from.resolve(library)).href,
}));

test('every major version that package.json accepts is tested', () => {
  const { dependencies } = JSON.parse(readFileSync(pathOf('../../../../package.json'), 'utf8'));
  const ranges: string[] = dependencies[library].split(' || ');
  // Reduces each `^x.y.z` range to its major version. Any other kind of range stays unchanged, and
  // so fails the comparison.
  expect(ranges.map((range) => range.replace(/^\^(\d+)\.\d+\.\d+$/, '$1'))).toEqual(
    copies.map(({ version }) => version.split('.')[0]),
  );
});

const projectId = 'ptk-auth';
const own = `operator@${projectId}.iam.gserviceaccount.com`;
const other = `shop@${projectId}.iam.gserviceaccount.com`;
const emulator = await startEmulator({ production: true });
const front = await startCloudFront(emulator, { projectId });
afterAll(() => front.close().finally(emulator.close));
const credentials = await front.account(own, [
  { role: 'roles/datastore.owner' },
  { role: 'roles/iam.serviceAccountTokenCreator', on: `projects/-/serviceAccounts/${other}` },
]);

describe.each(copies)(`with ${library} $version`, ({ url }) => {
  const hook = `import { registerHooks } from 'node:module';
    registerHooks({ resolve: (name, context, next) =>
      name === '${library}' ? { url: ${JSON.stringify(url)}, shortCircuit: true } : next(name, context) });`;
  const run = (script: string, ...args: string[]) =>
    promisify(execFile)(
      process.execPath,
      [`--import=data:text/javascript,${encodeURIComponent(hook)}`, pathOf(script), ...args],
      { env: { ...credentials, GOOGLE_CLOUD_PROJECT: projectId } },
    );

  test('migrate --firestore calls the admin API with a valid token', async () => {
    const before = front.calls.length;
    await run('../../../../dist/src/cli/main.js', 'migrate', '--firestore');
    const calls = front.calls.slice(before).map(({ account, refusal }) => refusal ?? account);
    expect(new Set(calls)).toEqual(new Set([own]));
  });

  test('headers are made, and tokens are verified', async () => {
    const { stdout } = await run('../support/auth-calls.ts', own, other);
    const headers = { authorization: expect.stringMatching(/^Bearer \S+$/) };
    expect(JSON.parse(stdout)).toEqual({
      library: url,
      defaultCredentials: headers,
      ownIdentity: { email: own, headers },
      impersonation: { email: other, headers },
      idToken: own,
      validToken: 'accepted',
      foreignToken: expect.stringContaining('Wrong recipient'),
      identityProxy: { access: 'read', name: own },
    });
  });
});
