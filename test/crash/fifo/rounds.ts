import type { Cell } from './cells.ts';
import type { Doomed } from './lives.ts';
import { compact, leaveToRelay, publisherCell, relayCell } from './senders.ts';
import { handoffMs } from './sending.ts';
import type { Stage } from './stage.ts';
import {
  publishCells,
  type Steps,
  stepsOf,
  stepsOfCell,
  subscriberCells,
  walkedCells,
} from './subscribers.ts';

/** So often each await is met with a kill. */
const rounds = { publisher: 20, relay: 5, pull: 2, push: 1, compact: 5 } as const;
const shortRounds = { publisher: 1, relay: 1, pull: 1, push: 1, compact: 1 } as const;

/** What each role awaits on its way, in its order. */
export type Ways = {
  readonly publisher: readonly string[];
  readonly withoutOutbox: readonly string[];
  readonly relay: readonly string[];
  readonly compactPublisher: readonly string[];
  readonly compactRelay: readonly string[];
  readonly subscriber: Steps;
  /** Where an ack may have been too late to be sent. */
  readonly topics: readonly string[];
};

/** Goes through every way once, in a process of its own, without a stop. */
export async function walk(stage: Stage): Promise<Ways> {
  const publishers = [
    publisherCell({ stop: 'nowhere' }),
    publisherCell({ stop: 'nowhere', without: 'the outbox' }),
    compact(publisherCell({ stop: 'nowhere' })),
  ];
  const relays = [relayCell({ stop: 'nowhere' }), compact(relayCell({ stop: 'nowhere' }))];
  const [topics] = await Promise.all([
    publishCells(stage, 'walked', walkedCells),
    leaveToRelay(stage, relays),
  ]);
  await stage.pass(handoffMs);
  const worker = await stage.start('walker', {
    mode: 'walk',
    publishers: publishers.map(({ sender }) => sender),
    relays: relays.map(({ sender }) => sender),
    subscriptions: topics,
  });
  const [publisher = [], withoutOutbox = [], compactPublisher = [], relay = [], compactRelay = []] =
    await Promise.all([...publishers, ...relays].map(({ cell }) => stepsOfCell(worker, cell.cell)));
  const ways = {
    publisher,
    withoutOutbox,
    relay,
    compactPublisher,
    compactRelay,
    subscriber: await stepsOf(worker),
    topics,
  };
  await stage.end(worker);
  return ways;
}

/** All cells with the processes in which they stop. The controls have a process of their own. */
export function doomedProcesses(
  ways: Ways,
  short: boolean,
  chosen: (cell: Cell) => boolean,
): { controls: Doomed[]; others: Doomed[] } {
  const times = short ? shortRounds : rounds;
  const ofRounds = (count: number, name: string, cellsOf: (round: number) => Partial<Doomed>) =>
    Array.from(
      { length: count },
      (_, round): Doomed => ({ ...nothing, ...cellsOf(round), name: `${name}-${round}` }),
    );
  const all = [
    ...ofRounds(times.publisher, 'publisher', (round) => ({
      publishers: [
        ...ways.publisher.map((stop) => publisherCell({ stop, round })),
        ...(round === 0
          ? ways.withoutOutbox.map((stop) => publisherCell({ stop, without: 'the outbox', round }))
          : []),
      ],
    })),
    ...ofRounds(times.relay, 'relay', (round) => ({
      relays: ways.relay.map((stop) => relayCell({ stop, round })),
    })),
    ...ofRounds(times.compact, 'compact', (round) => ({
      publishers: ways.compactPublisher.map((stop) => compact(publisherCell({ stop, round }))),
      relays: ways.compactRelay.map((stop) => compact(relayCell({ stop, round }))),
    })),
    ...ofRounds(times.pull, 'pull', (round) => ({
      subscribers: subscriberCells('pull', ways.subscriber, round, short),
    })),
    ...ofRounds(times.push, 'push', (round) => ({
      subscribers: subscriberCells('push', ways.subscriber, round, short),
    })),
  ].map((doomed) => only(doomed, chosen));
  const controls = [only(merged('controls', all), ({ without }) => without !== 'nothing')];
  const others = (short ? [merged('all', all)] : all).map((doomed) =>
    only(doomed, ({ without }) => without === 'nothing'),
  );
  return { controls: controls.filter(hasCells), others: others.filter(hasCells) };
}

const nothing = { publishers: [], relays: [], subscribers: [] } as const;

const hasCells = ({ publishers, relays, subscribers }: Doomed) =>
  publishers.length + relays.length + subscribers.length > 0;

const only = (
  { name, publishers, relays, subscribers }: Doomed,
  fits: (cell: Cell) => boolean,
): Doomed => ({
  name,
  publishers: publishers.filter(({ cell }) => fits(cell)),
  relays: relays.filter(({ cell }) => fits(cell)),
  subscribers: subscribers.filter(({ cell }) => fits(cell)),
});

/** One process for all. */
const merged = (name: string, all: readonly Doomed[]): Doomed => ({
  name,
  publishers: all.flatMap(({ publishers }) => publishers),
  relays: all.flatMap(({ relays }) => relays),
  subscribers: all.flatMap(({ subscribers }) => subscribers),
});
