import {
  type Arrival,
  type Counts,
  nameOf,
  type Way,
  weighted,
} from '../../../src/cli/plan/ways.ts';
import { median } from '../measure/figures.ts';
import { firstTopicOf, names } from './programs.ts';
import type { Rig } from './rig.ts';

const stream = 'stream';
const earlyMessages = 9;
const awaitedMessages = 50;
const togetherMessages = 300;

/** The arrival patterns whose cost depends on timing, because their messages share operations. */
export const bursts: readonly Arrival[] = ['oneByOne', 'together'];

export function arrivalsOf({ via, store, order, delay, waits }: Way): Arrival[] {
  const ofAll: Arrival[] = ['single', 'redelivered', 'republished'];
  if (delay)
    return order && store === 'firestore' ? [...ofAll, 'large', 'together'] : [...ofAll, 'large'];
  if (!order) return ofAll;
  // The other configurations park an early message at once.
  const early: Arrival[] = via === 'connect' || waits ? ['early', 'parked'] : ['early'];
  return [...ofAll, ...early, 'lone', ...bursts];
}

/** Rounds counts to two decimals and bytes to integers, and omits zeros. */
function tidy(counts: Counts): Counts {
  const rounded = Object.entries(counts).map(
    ([name, count]) => [name, Number(count.toFixed(name.includes('Bytes') ? 0 : 2))] as const,
  );
  return Object.fromEntries(rounded.filter(([, count]) => count > 0).sort());
}

/**
 * Sends a first message, which opens the connections and the stream.
 * @returns a function that counts the operations per message for an arrival pattern
 */
export async function warmedUp(
  rig: Rig,
  repeats: number,
): Promise<(arrival: Arrival) => Promise<Counts>> {
  const { way, draft } = rig;
  const { publish, flush, handled } = rig.program;
  const { faults, pubsub } = rig.meters.emulator;

  /**
   * The mean counts per step. Reads use the median, because a relay's poll may occur during a step.
   */
  const inSteps = async (step: (index: number) => Promise<unknown>): Promise<Counts> => {
    const steps: Counts[] = [];
    for (let index = 0; index < repeats; index++) steps.push(await rig.count(() => step(index)));
    const means = Object.entries(
      weighted(...steps.map((counts) => [1 / repeats, counts] as const)),
    );
    return Object.fromEntries(
      means.map(([name, mean]) => [
        name,
        name.startsWith('reads') ? median(steps.map((counts) => counts[name] ?? 0)) : mean,
      ]),
    );
  };

  /** Delays one message by `lateMs`, while the following messages arrive one by one. */
  const overtaking = async (lateMs: number): Promise<Counts> => {
    const counts = await rig.count(async () => {
      const handledBefore = handled().length;
      const { deliveries } = pubsub.usage();
      faults.add({ kind: 'delay', resource: names.final, delayMs: lateMs, times: 1 });
      for (let early = 0; early <= earlyMessages; early++) {
        await publish(draft(stream));
        await rig.rest(() => pubsub.usage().deliveries >= deliveries + early);
      }
      if (handled().length > handledBefore)
        throw new Error(
          `${nameOf(way)}: the late message came before the early ones; the machine is too busy`,
        );
    });
    return weighted([1 / (earlyMessages + 1), counts]);
  };

  await rig.count(() => publish(draft(stream)));
  const single = await inSteps(() => publish(draft(stream)));
  const addedBy = async (step: () => Promise<unknown>) =>
    weighted([1, await inSteps(step)], [-1, single]);

  const rounds: Readonly<Record<Arrival, () => Promise<Counts>>> = {
    single: async () => single,
    async lone() {
      await rig.count(flush);
      return inSteps((index) => publish(draft(`new-${index}`)).then(flush));
    },
    async oneByOne() {
      const counts = await rig.count(async () => {
        for (let sent = 0; sent < awaitedMessages; sent++) await publish(draft('awaited'));
        await flush();
      });
      return weighted([1 / awaitedMessages, counts]);
    },
    redelivered: () =>
      addedBy(() => {
        faults.add({ kind: 'redeliver-after-ack', resource: firstTopicOf(way), times: 1 });
        return publish(draft(stream));
      }),
    republished: () =>
      addedBy(async () => {
        const twice = draft(stream);
        await publish(twice);
        await rig.rest(() => pubsub.backlog() === 0);
        await publish(twice);
      }),
    large: () => inSteps(() => publish(draft(stream, { bytes: 100_000 }))),
    async early() {
      // The first wait of a process has four extra polls, which are not a cost of each message.
      if (arrivalsOf(way).includes('parked')) await overtaking(2_000);
      return overtaking(2_000);
    },
    parked: () => overtaking(7_000),
    async together() {
      // Flushing may have replaced the publisher, and a new publisher does not know the stream yet.
      await rig.count(() => publish(draft(stream)));
      const drafts = Array.from({ length: togetherMessages }, () =>
        draft(stream, { delayMs: 3_000 }),
      );
      return weighted([1 / drafts.length, await rig.count(() => publish(...drafts).then(flush))]);
    },
  };
  return async (arrival) => tidy(await rounds[arrival]());
}
