import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../measure/figures.ts';

export type Job = { readonly index: number; readonly stream: string };

/**
 * One delivery path from a publisher to a handler. `name` is new in each round, and names the topic
 * or queue.
 */
export type Side = {
  readonly isOrdered: boolean;
  open(
    name: string,
    handle: (job: Job) => void,
  ): Promise<{ send(job: Job): Promise<unknown>; close(): Promise<unknown> }>;
};

export const publishers = 64;
const stallMs = 60_000;
let rounds = 0;

/**
 * Opens a side for one round. Afterwards, checks that each message ran once, and that an ordered
 * side kept each publisher's order in each stream.
 */
async function checked<T>(
  side: Side,
  streams: number,
  load: (round: Round) => Promise<T>,
): Promise<T> {
  const name = `round${++rounds}x`;
  const handled = new Set<number>();
  const lastOf = new Map<string, number>();
  const faults: string[] = [];
  let awaited = { count: 0, resolve() {} };
  const { send, close } = await side.open(name, ({ index, stream }) => {
    const place = `${stream} ${index % publishers}`;
    if (handled.has(index)) faults.push(`message ${index} ran twice`);
    else if (side.isOrdered && index < (lastOf.get(place) ?? -1))
      faults.push(`message ${index} ran out of order`);
    lastOf.set(place, index);
    if (handled.add(index).size === awaited.count) awaited.resolve();
  });
  let watchdog: NodeJS.Timeout | undefined;
  const stalled = new Promise<never>((_, reject) => {
    let before = -1;
    watchdog = setInterval(() => {
      if (handled.size === before)
        reject(
          new Error(`${name}: ${handled.size} of ${awaited.count} messages ran, and no more do`),
        );
      before = handled.size;
    }, stallMs);
  });
  const round: Round = {
    send: (index) => send({ index, stream: `${name}-${index % streams}` }),
    untilHandled(count) {
      const { promise, resolve } = Promise.withResolvers<void>();
      awaited = { count, resolve };
      return promise;
    },
  };
  const result = await Promise.race([load(round), stalled]).finally(() => clearInterval(watchdog));
  await close();
  if (faults.length > 0)
    throw new Error(`${name}: ${faults[0]}, and ${faults.length - 1} more faults`);
  return result;
}

type Round = { send(index: number): Promise<unknown>; untilHandled(count: number): Promise<void> };

/**
 * Messages per second, from the first publish to the last handler. Each publisher awaits a message
 * before sending the next.
 */
export const throughput = (side: Side, messages: number, streams: number): Promise<number> =>
  checked(side, streams, async ({ send, untilHandled }) => {
    const startMs = performance.now();
    const publish = async (_: unknown, first: number) => {
      for (let index = first; index < messages; index += publishers) await send(index);
    };
    await Promise.all([untilHandled(messages), ...Array.from({ length: publishers }, publish)]);
    return (messages * 1_000) / (performance.now() - startMs);
  });

/** The median time in ms from publishing a single message to the call of its handler. */
export const loneMs = (side: Side, messages = 60): Promise<number> =>
  checked(side, 1, async ({ send, untilHandled }) => {
    const times: number[] = [];
    for (let index = 0; index < messages; index++) {
      const startMs = performance.now();
      await Promise.all([
        untilHandled(index + 1).then(() => times.push(performance.now() - startMs)),
        send(index),
      ]);
      await sleep(15);
    }
    return median(times);
  });
