import type { Book } from './book.ts';
import { leaveToRelay, type SentCell } from './senders.ts';
import { handoffMs } from './sending.ts';
import type { Stage } from './stage.ts';
import { keepsItsAcks, publishCells, type SubscriberCell } from './subscribers.ts';
import type { Worker } from './worker-process.ts';

/** What stops in one process. */
export type Doomed = {
  readonly name: string;
  readonly publishers: readonly SentCell[];
  readonly relays: readonly SentCell[];
  readonly subscribers: readonly SubscriberCell[];
};

/**
 * First lives: processes that were killed at the stops of their cells. The topics of theirs are
 * left behind.
 */
export type Life = Doomed & {
  readonly worker: Worker;
  readonly pulled: readonly string[];
  readonly pushed: readonly string[];
};

/** So many processes start at once. */
const lanes = 3;

/** Kills each process when all of its cells have stopped. Time stands still while they live. */
export async function killedLives(
  stage: Stage,
  book: Book,
  doomed: readonly Doomed[],
): Promise<Life[]> {
  await leaveToRelay(
    stage,
    doomed.flatMap(({ relays }) => relays),
  );
  await stage.pass(handoffMs);
  const left = [...doomed];
  const lives: Life[] = [];
  const lane = async () => {
    for (let next = left.shift(); next; next = left.shift())
      lives.push(await killedLife(stage, book, next));
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  return lives;
}

async function killedLife(stage: Stage, book: Book, doomed: Doomed): Promise<Life> {
  const { name, publishers, relays, subscribers } = doomed;
  const ofWay = (way: 'pull' | 'push') =>
    publishCells(
      stage,
      `${name}-${way}`,
      subscribers.filter((each) => each.way === way),
    );
  const [pulled, pushed] = await Promise.all([ofWay('pull'), ofWay('push')]);
  const worker = await stage.start(name, {
    mode: 'stop',
    publishers: publishers.map(({ sender }) => sender),
    relays: relays.map(({ sender }) => sender),
    subscriptions: pulled,
  });
  await stage.pushTo(pushed, worker);
  const cells = [...publishers, ...relays, ...subscribers].map(({ cell }) => cell);
  for (const { cell } of cells)
    await worker.until(
      `${cell}: stopped`,
      (line) => (line.said === 'stopped' || line.said === 'ended') && line.cell === cell,
    );
  // Its acks are sent first: a redelivery of a parked message would hide that the park has lost it.
  await worker.tell('rest', 0);
  const read = subscribers.map(({ cell }) => cell);
  await stage.kill(worker, read);
  await stage.pushTo(pushed);
  const ended = new Set(worker.lines.flatMap((line) => (line.said === 'ended' ? [line.cell] : [])));
  for (const each of subscribers)
    if (ended.has(each.cell.cell) && !keepsItsAcks(each)) book.unreached(each.cell);
  for (const { cell } of [...publishers, ...relays]) if (ended.has(cell.cell)) book.unreached(cell);
  return { ...doomed, worker, pulled, pushed };
}
