import { createFifoCommands, type FifoCommands } from '../shared/fifo/commands.ts';
import { firestoreFifoStore } from '../shared/firestore/fifo.ts';
import { deadLetterTopic, rejectedDeadLetters } from '../shared/transports/dead-letters.ts';
import type { Toolkit } from './connect.ts';
import { shortName } from './resources.ts';
import type { RunningSubscription } from './subscribe.ts';
import type { Base } from './toolkit.ts';

/** An operator's commands for the streams of any subscription. What they make possible runs at once where the subscription is handled here. */
export function streamsOf(base: Base, running: ReadonlySet<RunningSubscription>): Toolkit['streams'] {
  const { system, log, publisher, prefix, deadLetterTopic: topic } = base;
  const deadLetters = topic === undefined ? rejectedDeadLetters(log) : deadLetterTopic(publisher, topic);
  const commandsOf = (subscription: string): FifoCommands => {
    const here = [...running].find(({ name }) => shortName(name) === shortName(subscription));
    const store = firestoreFifoStore(base.firestore(), system.clock, prefix);
    const consumer = here?.consumer ?? shortName(subscription);
    return createFifoCommands({ consumer, store, system, log, deadLetters, ...(here && { sweep: (stream) => here.sweep(stream) }) });
  };
  return {
    async blocked() {
      const of = [...running].map(async ({ name }) =>
        (await commandsOf(name).blocked()).map((status) => ({ subscription: shortName(name), ...status })),
      );
      return (await Promise.all(of)).flat();
    },
    status: async (subscription, stream) => ({ subscription: shortName(subscription), ...(await commandsOf(subscription).status(stream)) }),
    skip: (subscription, stream, sequence, how) => commandsOf(subscription).skip(stream, sequence, how),
    resume: (subscription, stream, how) => commandsOf(subscription).resume(stream, how),
    reset: (subscription, stream, position) => commandsOf(subscription).reset(stream, position),
    replay: (subscription, stream, from, how) => commandsOf(subscription).replay(stream, from, how),
  };
}
