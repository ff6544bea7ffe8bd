import { expect, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../../../src/cli/program.ts';
import { connect } from '../../../../src/connect/connect.ts';
import { startEmulator } from '../../../../src/entry/emulator.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { overrideSystemClock, patientSystem } from '../../../support/time/patient-system.ts';

/**
 * A replay waits for a while before it seeks the subscription. This setup lets the test decide when
 * that wait ends.
 */
async function withHeldSeeks({ production } = { production: true }) {
  const seekWaitMs = production ? 15_000 : 5_100;
  const emulator = await startEmulator({ production });
  onTestFinished(() => emulator.close());
  const hold = vi.fn<(endWait: () => void) => void>();
  overrideSystemClock({
    after(delayMs, run) {
      if (delayMs !== seekWaitMs) return patientSystem.clock.after(delayMs, run);
      hold(run);
      return () => {};
    },
  });
  const log = { ...silentLog, warn: vi.fn() };
  const ptk = await connect({ projectId: 'shop', emulator, create: true, log });
  onTestFinished(() => {
    for (const [endWait] of hold.mock.calls) endWait();
    return ptk.close();
  });
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'crm', { retainAckedMessages: true });
  await (await ptk.subscribe('crm', () => {})).close();

  /**
   * Starts a replay. Once the replay is recorded in the database, resolves to a function that lets
   * the replay finish.
   */
  const requestReplay = (agoMs: number) =>
    new Promise<() => Promise<void>>((resolve, reject) => {
      const result = ptk.subscriptions.replay('crm', { from: Date.now() - agoMs });
      result.then(() => reject(new Error('the replay did not wait')), reject);
      hold.mockImplementationOnce((endWait) =>
        resolve(() => {
          endWait();
          return result;
        }),
      );
    });
  return { emulator, ptk, log, hold, requestReplay };
}

const unchecked = expect.stringContaining('another replay may have replaced this replay');

test('a replay fails if a later replay replaces it before it returns', async () => {
  const { log, requestReplay } = await withHeldSeeks();
  const finishFirst = await requestReplay(3_600_000);
  const finishSecond = await requestReplay(60_000);
  await expect(finishFirst()).rejects.toMatchObject({ code: 'IN_PROGRESS' });
  await finishSecond();
  expect(log.warn).not.toHaveBeenCalledWith({ subscription: 'crm' }, unchecked);
});

test('a replay warns if it cannot check for a later replay', async () => {
  const { ptk, log, requestReplay } = await withHeldSeeks();
  const finish = await requestReplay(60_000);
  vi.spyOn(ptk.firestore, 'getAll').mockRejectedValue(new Error('unavailable'));
  await finish();
  expect(log.warn).toHaveBeenCalledWith({ subscription: 'crm' }, unchecked);
});

test('on an embedded emulator, a replay also gives pull workers time to learn of it', async () => {
  const { emulator, ptk, requestReplay } = await withHeldSeeks({ production: false });
  const backlog = () => emulator.pubsub.backlog('projects/shop/subscriptions/crm');
  await ptk.pubsub.topic('orders').publishMessage({ json: {} });
  await ptk.pubsub.subscription('crm').seek(new Date(Date.now() + 60_000));
  const finish = await requestReplay(60_000);
  expect(backlog()).toBe(0);
  await finish();
  expect(backlog()).toBe(1);
});

test.each(['Ctrl-C', '--cancel'])('%s withdraws a replay before its seek', async (how) => {
  const { emulator, ptk, hold } = await withHeldSeeks();
  await ptk.pubsub.topic('orders').publishMessage({ json: {} });
  await ptk.pubsub.subscription('crm').seek(new Date(Date.now() + 60_000));
  const lines: string[] = [];
  const environment = { ...emulator.env, GOOGLE_CLOUD_PROJECT: 'shop' };
  const replay = (...flags: string[]) =>
    runCli(
      ['subscriptions', 'replay', 'crm', '--yes', ...flags],
      environment,
      (line) => void lines.push(line),
    );
  const waiting = new Promise<() => void>((resolve) => hold.mockImplementationOnce(resolve));
  const exit = replay('--from', new Date(Date.now() - 60_000).toISOString());
  const endWait = await waiting;
  if (how === 'Ctrl-C') process.listeners('SIGINT').at(-1)?.('SIGINT');
  else await replay('--cancel').then(endWait);
  await expect(exit).rejects.toThrow('was cancelled');
  expect(emulator.pubsub.backlog('projects/shop/subscriptions/crm')).toBe(0);
  expect([await replay('--cancel'), lines.at(-1)]).toEqual([0, 'no replay of crm is running']);
});
