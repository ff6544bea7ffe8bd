import { expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { connect } from '../../../src/connect/connect.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { startEmulator } from '../../../src/entry/emulator.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { hangMs } from '../../support/time/until.ts';

async function stoppedEmulator() {
  const ports = { pubsub: await freePort(), firestore: await freePort(), tasks: await freePort() };
  const emulator = await startEmulator({ ports });
  const environment: Environment = { ...emulator.env, GOOGLE_CLOUD_PROJECT: 'shop' };
  await emulator.close();
  return { environment, ports };
}

test('connect warns once, and subscribes when the emulator has started', async () => {
  const { environment, ports } = await stoppedEmulator();
  const warnings: string[] = [];
  const warn = (_: object, text: string) => void warnings.push(text);
  const log = { debug() {}, info() {}, warn, error() {} };
  const handled = Promise.withResolvers<void>();
  const subscribing = openToolkit({ log }, environment).then(async (ptk) => {
    await ptk.subscribe('mailer', () => handled.resolve(), { topic: 'signups' });
    return ptk;
  });
  const reports = () => warnings.filter((text) => text.includes('nothing listens at'));
  await expect.poll(reports, { timeout: hangMs }).toHaveLength(1);
  const emulator = await startEmulator({ ports });
  onTestFinished(() => emulator.close());
  const ptk = await subscribing;
  await ptk.publish('signups', { key: 'user-1', json: {} });
  await handled.promise;
  await ptk.close();
  expect(reports()).toEqual([expect.stringContaining(`--pubsub-port ${ports.pubsub}`)]);
});

test('commands that need the emulator fail with one line that names its address', async () => {
  const { environment } = await stoppedEmulator();
  const lines = ['status', 'message a', 'streams blocked', 'redrive --list --subscription letters'];
  await Promise.all(
    lines.map((line) =>
      expect(runCli(line.split(' '), environment, () => {})).rejects.toThrow(
        /^.{0,100}nothing listens at 127\.0\.0\.1:\d+; `npx pubsub-toolkit emulator .*` starts it$/,
      ),
    ),
  );
});

test('status reports the database if only Pub/Sub is missing, and suggests no import', async () => {
  const { PUBSUB_EMULATOR_HOST, GOOGLE_CLOUD_PROJECT } = (await stoppedEmulator()).environment;
  const running = await startEmulator();
  onTestFinished(() => running.close());
  const ptk = await connect({ projectId: GOOGLE_CLOUD_PROJECT, emulator: running, log: silentLog });
  await ptk.publish('signups', { key: 'user-1', json: {} }).finally(ptk.close);
  const lines: string[] = [];
  const environment = { ...running.env, PUBSUB_EMULATOR_HOST, GOOGLE_CLOUD_PROJECT };
  await runCli(['status'], environment, (line) => void lines.push(line));
  expect(lines.filter((line) => /nothing listens|import/.test(line))).toEqual([
    expect.stringContaining(`Pub/Sub: the emulator is not running`),
  ]);
});
