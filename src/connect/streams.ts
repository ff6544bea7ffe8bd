import { shortName } from '../runtime/resources.ts';
import type { DeadLetters } from '../shared/core/ports.ts';
import { createFifoCommands, type FifoCommands } from '../shared/fifo/commands.ts';
import { firestoreFifoStore } from '../shared/firestore/fifo.ts';
import type { Toolkit } from './connect.ts';
import { deadLettersOf, NoDeadLetterTopic, noTopic } from './dead-letters.ts';
import type { RunningSubscription } from './subscribe.ts';
import type { Base } from './toolkit.ts';

/** An operator's commands for the streams of any subscription. What they make possible runs at once where the subscription is handled here. */
export function streamsOf(base: Base, running: ReadonlySet<RunningSubscription>): Toolkit['streams'] {
  const { system, log, prefix, resources } = base;
  const commandsOf = (subscription: string): FifoCommands => {
    const here = [...running].find(({ name }) => shortName(name) === shortName(subscription));
    const store = firestoreFifoStore(base.firestore(), system.clock, prefix);
    const consumer = here?.consumer ?? shortName(subscription);
    const deadLetters: DeadLetters = {
      async publish(message, verdict) {
        const policyTopic =
          base.deadLetterTopic === undefined ? await resources.deadLetterPolicyTopic(here?.name ?? subscription) : undefined;
        await deadLettersOf(base, policyTopic).publish(message, verdict);
      },
    };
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
    skip: (subscription, stream, sequence, how) =>
      commandsOf(subscription)
        .skip(stream, sequence, how)
        .catch((error: unknown) => {
          if (!(error instanceof NoDeadLetterTopic)) throw error;
          return { kind: 'refused', reason: `the message with sequence number ${sequence} would be lost: ${noTopic}` };
        }),
    resume: (subscription, stream, how) => commandsOf(subscription).resume(stream, how),
    reset: (subscription, stream, position) => commandsOf(subscription).reset(stream, position),
    replay: (subscription, stream, from, how) => commandsOf(subscription).replay(stream, from, how),
  };
}
