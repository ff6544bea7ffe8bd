import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { restartMs } from '../../../src/operator/subscriptions/decide-pulls.ts';
import { connections } from '../../support/setups/connected.ts';

const { connected, connectedAnew, environment, emulator } = connections();
let publisher: Awaited<ReturnType<typeof connected>>;
let isLater = false;

beforeEach(async () => {
  publisher = await connectedAnew();
  isLater = false;
  const { pubsub } = emulator();
  const { pulls } = pubsub;
  const spy = vi
    .spyOn(pubsub, 'pulls')
    .mockImplementation(() =>
      pulls().map((one) => ({ ...one, unpulledMs: isLater && !one.openPulls ? restartMs : 0 })),
    );
  onTestFinished(() => spy.mockRestore());
});

async function run(line: string, variables = {}) {
  const lines: string[] = [];
  const print = (text: string) => void lines.push(text);
  const code = await runCli(line.split(' '), { ...environment(), ...variables }, print);
  return { code, text: lines.join('\n') };
}

const row = async () => JSON.parse((await run('status --json')).text).status.subscriptions[0];

async function overview() {
  const [host, project] = [emulator().env.PUBSUB_EMULATOR_HOST, environment().GOOGLE_CLOUD_PROJECT];
  return (await fetch(`http://${host}/console/@${project}/`)).text();
}

async function startWorker() {
  const worker = await connected();
  const subscription = await worker.subscribe('mailer', () => {}, { topic: 'signups' });
  await expect.poll(row).toMatchObject({ registered: {}, emulator: { openPulls: 1 } });
  return { worker, subscription };
}

const untilUnpulled = () => expect.poll(row).toMatchObject({ emulator: { openPulls: 0 } });

test('a stopped worker is shown, and is an error in every tool once a message waits', async () => {
  await (await startWorker()).worker.close();
  await untilUnpulled();
  expect(await run('status')).toEqual({ code: 0, text: expect.stringContaining('(up)') });
  isLater = true;
  expect(await run('status')).toEqual({ code: 0, text: expect.stringContaining('(stopped)') });
  expect(await run('doctor')).toEqual({
    code: 0,
    text: expect.stringMatching(/^ok .*: stopped: .*its backlog is empty.*nothing (is )?wrong/ms),
  });

  await publisher.publish('signups', { key: 'user-1', json: {} });
  const why = 'no worker pulls it from the emulator, where 1 message waits';
  for (const command of ['status', 'doctor'])
    expect(await run(command)).toEqual({ code: 1, text: expect.stringContaining(why) });
  // `doctor` may advise running `status`, but `status` must not advise running itself.
  expect((await run('doctor')).text).toContain('npx pubsub-toolkit status');
  expect((await run('status')).text).not.toContain('npx pubsub-toolkit status');
  expect(await row()).toMatchObject({
    registered: { status: 'up' },
    emulator: { backlog: 1, openPulls: 0, isStopped: true },
  });
  expect((await run('message user-1')).text).toContain('No worker pulls subscription');
  const page = await overview();
  for (const text of [why, 'no service', 'Backlog', 'up to five minutes late'])
    expect(page).toContain(text);
  expect(page).not.toContain('Cloud Monitoring');

  const inProduction = await run('status', { PTK_EMULATOR_MODE: 'production' });
  expect(inProduction).toEqual({ code: 0, text: expect.stringContaining('(up)') });
  expect(inProduction.text).not.toContain('backlog');
});

test('a worker that has paused itself is not stopped', async () => {
  await (await startWorker()).subscription.pause();
  await untilUnpulled();
  isLater = true;
  await expect.poll(row).toMatchObject({ emulator: { isStopped: false } });
});
