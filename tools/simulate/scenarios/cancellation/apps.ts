import type { Log } from '../../../../src/shared/core/ports.ts';
import type { Placed } from '../../engine/process-faults.ts';
import type { Releaser } from '../../fakes/cloud-tasks.ts';
import { untilStarted } from '../../fakes/platform.ts';
import type { Receiver } from '../../fakes/pubsub.ts';
import { connectOn } from '../../toolkit/connect.ts';
import { delayFunction, pushEndpoint, releaseApp } from '../../toolkit/functions.ts';
import { hostOf } from '../../toolkit/ports.ts';
import { consumer, subscriptions } from '../../toolkit/settings.ts';
import type { World } from './run.ts';

export interface App extends Placed {
  readonly release: Releaser['answer'];
  /** Posts to a path of the delay function. */
  post(path: string): Promise<unknown>;
}

/** Starts a delay function, a release service and a subscriber of the target topic on one machine. */
export function startApp(world: World, place: number): App {
  const { plan, apps, broker, seen, tell } = world;
  const name = `${'ABC'[place]}${apps.filter((app) => app.place === place).length + 1}`;
  const machine = world.startMachine(name, plan.skewsMs[place] ?? 0);
  const noted = (fields: object, text: string) =>
    tell(() => `${name}: ${text}${'reason' in fields ? ` (${fields.reason})` : ''}`);
  const log: Log = { debug() {}, info() {}, warn: noted, error: noted };
  const host = hostOf(machine, world, log);
  const delay = delayFunction(host);
  broker.attach(subscriptions.delay, watched(world, pushEndpoint(host, delay)));
  const toolkit = connectOn(host, { relay: false });
  void untilStarted(host, 'subscribe', () =>
    toolkit.subscribe(
      subscriptions.billing,
      async (message) => void seen.handled.add(message.text()),
      // Without `startAt`, a subscriber that starts late skips missing numbers (protocol 4.13).
      { consumer, topic: 'orders', fifo: { startAt: 1 } },
    ),
  );
  return {
    machine,
    place,
    release: releaseApp(host, { store: 'firestore' }),
    post: async (path) => (await delay()).commands?.[path]?.(),
    isOpen: machine.isAlive,
    // A function gets no time to close.
    shutDown: async () => machine.kill(),
  };
}

/** Records when each copy arrives at a delay function, and when that function acks it. */
const watched = ({ seen, time }: World, { machine, receive }: Receiver): Receiver => ({
  machine,
  receive(message, answer) {
    const copy = seen.copies.find(({ messageId }) => messageId === message.messageId);
    if (!copy) throw new Error(`no publisher has sent message ${message.messageId}`);
    copy.arrivedAtMs = Math.min(copy.arrivedAtMs, time.nowMs());
    receive(message, (kind, reason) => {
      if (kind === 'ack') copy.ackedAtMs = Math.min(copy.ackedAtMs, time.nowMs());
      answer(kind, reason);
    });
  },
});
