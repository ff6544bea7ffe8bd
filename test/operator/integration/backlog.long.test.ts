import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

const minute = 60_000;
const time = manualTime();
const { connected, connectedAnew, environment, emulator } = connections({ time });

async function status(...flags: string[]) {
  const lines: string[] = [];
  const code = await runCli(['status', ...flags], environment(), (line) => void lines.push(line));
  return { code, text: lines.join('\n') };
}

const paceOf = async () => JSON.parse((await status('--json')).text).status.subscriptions[0].pace;

/** Runs a worker until `during` has ended and nothing waits. It reports when it closes. */
async function work(during = async () => {}) {
  const worker = await connected();
  await worker.subscribe('accounts', () => {}, { topic: 'events' });
  await worker.settled();
  await during();
  await worker.settled();
  await worker.close();
}

test('status and the console show the rate, and when a falling wait will end', async () => {
  const publisher = await connectedAnew();
  await createSubscription(publisher, 'accounts', 'events');
  for (const [round, waitMs] of [20 * minute, 5 * minute].entries()) {
    await publisher.publish(
      'events',
      Array.from({ length: 30 }, (_, index) => ({ key: `${round}/${index}`, text: 'x' })),
    );
    await time.advance(waitMs);
    await work();
  }
  expect(await paceOf()).toEqual({
    perSecond: expect.closeTo(0.2, 2),
    waitMs: 5 * minute,
    trend: 'falling',
    caughtUpAtMs: time.nowMs() + 100_000,
  });
  expect(await status()).toEqual({
    code: 0,
    text: expect.stringMatching(/^accounts .* 12\/min +5m \(falling, ends in about 1m\) /m),
  });
  const [host, project] = [emulator().env.PUBSUB_EMULATOR_HOST, environment().GOOGLE_CLOUD_PROJECT];
  const page = await (await fetch(`http://${host}/console/@${project}/`)).text();
  for (const text of ['12/min', '5 min</span><br><small>falling, ends in about 1 min'])
    expect(page).toContain(text);
});

test('the delay of a message is no wait', async () => {
  const publisher = await connectedAnew();
  await work(async () => {
    await publisher.publish('events', [
      { key: 'first', stream: 'customer', text: 'x', delayMs: 60 * minute },
      { key: 'second', stream: 'customer', text: 'x' },
    ]);
    await time.advance(60 * minute);
  });
  const { waitMs } = await paceOf();
  expect(waitMs).toBeLessThanOrEqual(1_000);
});
