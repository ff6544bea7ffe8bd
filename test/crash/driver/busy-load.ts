import { until } from '../../support/time/until.ts';
import { burstOf, burstSize, busySubscriptions, busyWavesOf } from '../busy-scenario.ts';
import { attributesOf, leaseMs, type Operation, type Scenario } from '../case.ts';
import { type Fleet, runFleet } from './fleet.ts';
import { advanceUntil } from './progress.ts';
import type { Report } from './trial.ts';
import type { Worker } from './worker-process.ts';
import type { World } from './world.ts';

/**
 * The most bursts to publish for one fault. Far fewer are enough to put all workers under high
 * load.
 */
const mostBursts = 20;
/**
 * How long to wait after a crash. For messages of the next minute, the toolkit goes back to
 * claims instead of units (protocol section 9.5).
 */
const calmMs = leaseMs + 10_000;

/**
 * Injects each fault into a handler that runs in a unit, as handlers do
 * above a certain commit rate. The clock stands still until a worker has paused such a
 * handler, so the workers reach that rate on any machine.
 */
export function runBusyLoad(world: World, seed: number, laps: number): Promise<Report> {
  /**
   * The publish calls so far, for the checker. The test publishes as many messages as each fault
   * needs, so this list grows during the run.
   */
  const published: Operation[] = [];
  const scenario: Scenario = {
    name: 'busy load',
    stores: ['postgres'],
    subscriptions: busySubscriptions,
    publishers: [published],
    isBusy: true,
  };
  world.emulator.faults.replace([
    { kind: 'duplicate', probability: 0.03 },
    { kind: 'redeliver-after-ack', probability: 0.03 },
  ]);

  async function publishBurst({ trial }: Fleet, topic: string): Promise<void> {
    const id = `b${published.length + 1}`;
    const bodies = burstOf(seed, id, topic);
    const to = world.pubsub.topic(trial.topicPath(topic));
    await Promise.all(
      bodies.map((body) => to.publishMessage({ json: body, attributes: attributesOf(body) })),
    );
    published.push({ id, kind: 'publish without toolkit', topic, bodies });
    trial.journal.write({ is: 'ended', operation: id, outcome: 'committed' });
  }

  /**
   * Publishes bursts until a worker pauses a handler that runs in a unit.
   * @returns that worker
   */
  async function feedUntilHeld(fleet: Fleet, topic: string): Promise<Worker> {
    const { trial, workers } = fleet;
    const { id, journal } = trial;
    const [held, effects] = [journal.read('held').length, journal.read('effect').length];
    const holder = () => {
      const first = journal.read('held')[held];
      return workers.find(({ name }) => name === first?.worker);
    };
    for (const worker of workers) await worker.call('hold', id);
    for (let bursts = 1; bursts <= mostBursts; bursts++) {
      await publishBurst(fleet, topic);
      // A quarter of the messages is enough. The others may be waiting for the clock: for a retry,
      // a full batch or their turn in a stream.
      const isFed = () => journal.read('effect').length - effects >= (bursts * burstSize) / 4;
      await until(`the workers handle ${topic}`, () => holder() !== undefined || isFed());
      await world.untilIdle([id]);
      const found = holder();
      if (found) return found;
    }
    throw new Error(`no unit ran for ${mostBursts * burstSize} messages in ${topic}`);
  }

  return runFleet(world, scenario, async (fleet) => {
    const { trial, workers, inject } = fleet;
    const { id, journal } = trial;
    for (const { topic, fault } of busyWavesOf(seed, laps)) {
      const victim = await feedUntilHeld(fleet, topic);
      const before = journal.read('fault').length;
      await victim.call('arm', id, fault);
      for (const worker of workers) await worker.call('release', id);
      await until('the held run meets its fault', () => journal.read('fault').length > before);
      await inject(victim, fault);
      const late = await advanceUntil(
        world,
        [trial],
        async (_, elapsedMs) => elapsedMs > calmMs && (await trial.unfinished()).length === 0,
      );
      if (late.size > 0)
        throw new Error(`timed out after "${fault.kind}": ${await trial.unfinished()}`);
    }
  });
}
