import type { Parked } from '../../../../src/shared/fifo/store.ts';
import { type Machine, unavailable } from '../../engine/machine.ts';
import type { Documents } from '../../fakes/firestore.ts';
import { parkingFaults } from './outcome.ts';
import type { Handling } from './run.ts';

/** The database of one machine. It records what the machine parks, and may inject a fault there. */
export function watchParkings(world: Handling, machine: Machine, place: number): Documents {
  const { plan, documents, seen, sinceMs, isTroubled, tell } = world;
  const dice = world.diceOf(`parking in ${machine.name}`);

  const chooseFault = () => {
    if (!plan.parkingFaults || !isTroubled() || !machine.isAlive()) return undefined;
    const isClosing = seen.closing.some((one) => one.machine === machine);
    return dice.strikes('fault after parking', plan.parkingFaults[isClosing ? 'closing' : 'open'])
      ? parkingFaults[dice.below(parkingFaults.length)]
      : undefined;
  };

  return {
    ...documents,
    commit(writes) {
      const times = documents.commit(writes);
      const parked = writes.filter(
        ({ kind, ref }) => kind === 'create' && ref.parent === 'ptk-parked',
      );
      const fault = parked.length > 0 ? chooseFault() : undefined;
      for (const { fields } of parked) {
        const { message, reason } = fields as Parked;
        const id = Buffer.from(message.data).toString();
        tell(() => `${machine.name}: parks ${id} (${reason})${fault ? `, then a ${fault}` : ''}`);
        seen.parkings.push({ id, reason, machine, fault, atMs: sinceMs() });
      }
      if (fault === 'lost response') throw unavailable();
      if (fault) world.strike({ kind: fault, place, forMs: dice.below(30_000) }, machine);
      // `strike` does not kill a closing process, which already has a successor.
      if (fault === 'kill' && machine.isAlive()) machine.kill();
      return times;
    },
  };
}
