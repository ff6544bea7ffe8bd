import { afterAll, expect, onTestFinished, test } from 'vitest';
import type { Case } from '../case.ts';
import { createRunner } from '../driver/rounds.ts';
import { openWorld } from '../driver/world.ts';
import { scenarioOf } from '../scenarios.ts';

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const world = await openWorld(stack, 1, false);
const runner = stack.use(createRunner(world));

async function findingsOf(more?: Partial<Case>) {
  const [report] = await runner.run([{ scenario: scenarioOf('key'), store: 'firestore', ...more }]);
  return report?.findings;
}

/** Pub/Sub ignores every ack, until the test ends or calls the result. */
function dropAcks(): () => void {
  const restore = () => void world.emulator.faults.replace([]);
  world.emulator.faults.replace([{ kind: 'drop-ack', probability: 1 }]);
  onTestFinished(restore);
  return restore;
}

test.each(['StreamingPull', 'Acknowledge'] as const)(
  'a message is not reported as stuck if %s is slow in real time',
  async (method) => {
    expect(await findingsOf({ latency: { method, ms: 600 } })).toEqual([]);
  },
);

test('a message is not reported as stuck if its ack succeeds after minutes without an effect', async () => {
  world.emulator.time.after(5 * 60_000, dropAcks());
  expect(await findingsOf()).toEqual([]);
});

test('a message is reported as stuck if no ack ever succeeds', async () => {
  dropAcks();
  expect(await findingsOf()).toEqual([
    { kind: 'stuck', text: expect.stringContaining('billing has unacked messages') },
  ]);
});
