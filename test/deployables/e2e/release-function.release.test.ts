import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../src/emulator/server.ts';
import { post, startReleaseFunction } from '../../support/processes/deployables.ts';

const url = 'https://ptk-release-1.europe-west1.run.app';
const account = 'caller@shop.iam.gserviceaccount.com';

async function variables() {
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  const own = {
    GOOGLE_CLOUD_PROJECT: 'shop',
    FINAL_TOPIC: 'final',
    TASK_QUEUES: 'projects/shop/locations/local/queues/q',
  };
  return { emulator, env: { ...emulator.env, ...own, RELEASE_ACCOUNT: account } };
}

test('the release function does not start without its own URL', async () => {
  await expect(startReleaseFunction((await variables()).env)).rejects.toThrow(
    'RELEASE_URL is not set; the release function needs',
  );
});

test.each(['RELEASE_URL', 'DRAINING_RELEASE_URL'])(
  'with %s it takes only calls with a token of its account for that URL',
  async (name) => {
    const { emulator, env } = await variables();
    const release = await startReleaseFunction({ ...env, [name]: url });
    onTestFinished(release.kill);
    const call = (headers: Record<string, string>, path = '/tasks/release') =>
      post(release.url + path, undefined, { raw: 'x', headers });
    const asTask = async (claims: object) => ({
      'x-cloudtasks-queuename': 'q',
      'x-cloudtasks-taskname': 't',
      authorization: `Bearer ${await emulator.identity.token({ audience: url, email: account, ...claims })}`,
    });
    expect(await call({ 'x-appengine-queuename': 'q', 'x-appengine-taskname': 't' })).toBe(403);
    expect(await call(await asTask({ email: 'other@shop.iam.gserviceaccount.com' }))).toBe(403);
    expect(await call(await asTask({ audience: 'https://other.example.com' }))).toBe(403);
    expect(await call(await asTask({}), '/')).toBe(404);
    expect(await call(await asTask({}))).toBe(200);
  },
);
