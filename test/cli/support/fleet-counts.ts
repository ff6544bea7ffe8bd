import { virtualService } from '../../support/setups/memory-runtimes.ts';

type Flow = {
  readonly kind: 'retry' | 'delay';
  readonly workers: number;
  readonly perSecond: number;
};

const waitMs = 5_000;

/**
 * Counts the Firestore operations per message of a steady flow, in virtual time. Messages arrive at
 * random times, and the workers take turns to publish and receive them.
 */
export async function countFlow({ kind, workers, perSecond }: Flow, messages = 100) {
  let [seed, turn] = [20_260_101, 0];
  const random = () => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed / 2_147_483_647;
  };
  const service = virtualService({ random, route: (pulls) => turn++ % pulls });
  const changes = { writes: 0, deletes: 0, refused: 0 };
  const { commit } = service.documents;
  service.documents.commit = (writes) => {
    // Statistics and service registrations are written periodically, not for each message, so they
    // are not counted.
    const counted = writes.filter(
      ({ ref }) => !/ptk-(duplicates|lateness|services)/.test(ref.path),
    );
    try {
      const times = commit(writes);
      for (const write of counted) changes[write.kind === 'delete' ? 'deletes' : 'writes'] += 1;
      return times;
    } catch (error) {
      changes.refused += counted.length;
      throw error;
    }
  };

  let handled = 0;
  const handle = (_: unknown, { attempt }: { readonly attempt: number }) => {
    if (kind === 'retry' && attempt === 1) throw new Error('try again');
    handled += 1;
  };
  const fleet = Array.from({ length: workers }, () => service.start({ queues: [] }));
  for (const { ptk } of fleet)
    await service.settled(ptk.subscribe('orders', handle, { retry: { attempts: 5 } }));
  await service.advance(120_000);

  let sent = 0;
  const sendUntil = async (count: number) => {
    while (handled < count) {
      if (sent > 10 * count) throw new Error(`${handled} of ${sent} messages were handled`);
      const message = {
        key: `k${++sent}`,
        text: 'a',
        ...(kind !== 'retry' && { delayMs: waitMs }),
      };
      void fleet[sent % workers]?.ptk.publish('orders', message);
      await service.advance(Math.round((-Math.log(random()) * 1_000) / perSecond));
    }
    return { ...changes, reads: fleet.reduce((sum, { reads }) => sum + reads, 0), handled };
  };
  const before = await sendUntil(Math.max(20, 3 * perSecond));
  const after = await sendUntil(before.handled + messages);
  const each = (measure: keyof typeof after) =>
    (after[measure] - before[measure]) / (after.handled - before.handled);
  return {
    reads: each('reads'),
    writes: each('writes'),
    deletes: each('deletes'),
    refused: each('refused'),
  };
}
