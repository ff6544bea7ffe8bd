import type { Machine } from '../../engine/machine.ts';
import type { Services } from '../../toolkit/ports.ts';
import { commandOf } from './outcome.ts';
import type { World } from './run.ts';

/** By this time after the start of a replay, its seek has brought the first messages. */
const longestDelayMs = 20_000;

/** Holds the snapshots of a machine from the start of a replay until just after a replayed message has arrived. */
export function withLateListeners(
  { seen, time, sinceMs }: World,
  machine: Machine,
  broker: Services['broker'],
): Pick<Services, 'broker' | 'notify'> {
  const held: (() => void)[] = [];
  const received = { isReplayed: false };
  const release = () => {
    received.isReplayed = true;
    for (const run of held.splice(0)) machine.system.clock.after(500, run);
  };
  const wasHandled = (data: Uint8Array) =>
    seen.effects.some(({ id }) => id === Buffer.from(data).toString());
  return {
    notify(run) {
      const replay = commandOf(seen, 'replay');
      if (!replay || received.isReplayed) return machine.here(run);
      held.push(run);
      time.at(time.nowMs() + replay.beganAtMs + longestDelayMs - sinceMs(), release);
    },
    broker: {
      ...broker,
      attach: (name, receiver) =>
        broker.attach(name, {
          ...receiver,
          receive(message, answer) {
            receiver.receive(message, answer);
            if (wasHandled(message.data)) release();
          },
        }),
    },
  };
}
