import { calmBroker, calmCalls } from '../../engine/environment.ts';
import { choicesOf, type Disaster, type TroubledPlan } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';

/**
 * The fault that `status` must report.
 * - `overtaken`: no sweep sees one parked stream, while the workers handle new messages.
 * - `lost`: the first message of one stream is never delivered.
 * - `stopped`: all workers are killed during the backfill, and not replaced.
 * - `unpublished`: Pub/Sub stops answering the publisher during its backfill.
 */
export type Fault = 'overtaken' | 'lost' | 'stopped' | 'unpublished';

export interface Setup {
  readonly concurrency: number;
  readonly transaction: boolean;
  readonly handlerMs: number;
  /** How long Pub/Sub takes for a publish request. */
  readonly publishMs: number;
  /** The longest that a database call of the publisher takes. A slow relay needs few messages for a backlog. */
  readonly publisherCallMs: number;
  /** Pub/Sub delivers the backfill in any order, within this time. */
  readonly reorderedMs: number;
  readonly fault: Fault | undefined;
}

/** Messages that are published at once. */
export interface Publishing {
  readonly atMs: number;
  /** Nothing subscribes to it, which makes a large backlog of the publisher cheap to simulate. */
  readonly topic?: 'audit';
  readonly messages: number;
  readonly streams?: number;
  readonly delayMs?: number;
  readonly isInTransaction?: boolean;
}

export interface Plan extends TroubledPlan {
  readonly setup: Setup;
  readonly publishings: readonly Publishing[];
  readonly backfillAtMs: number;
}

/** The stream of the faults `overtaken` and `lost`. */
export const starvedStream = 'starved';

/**
 * A service with steady traffic gets a backfill, or many delayed messages with one due time, and is
 * deployed again meanwhile. Half of the plans have one fault.
 */
export function planOf(seed: number): Plan {
  const { pick, some, below, isBelow } = choicesOf(seed, 'status');
  const places = some(1, 3, (place) => place);
  const fault = isBelow(0.5)
    ? undefined
    : pick<Fault>('overtaken', 'lost', 'stopped', 'unpublished');
  const atMs = below(7 * minute);
  const ofStreams: Publishing = { atMs, messages: 160, streams: pick(8, 20, 40) };
  const inOutbox: Publishing = {
    atMs,
    messages: 600,
    streams: 600,
    topic: 'audit',
    isInTransaction: true,
  };
  const delayed: Publishing = { atMs, messages: 160, delayMs: 2 * minute };
  const withoutFault = pick(ofStreams, ofStreams, ofStreams, inOutbox, delayed);
  const backfill = !fault ? withoutFault : fault === 'unpublished' ? inOutbox : ofStreams;
  const concurrency = pick(1, 2, 4);
  const drainMs = (backfill === inOutbox ? 2 : pick(4, 10, 20)) * minute;
  const deployedAtMs = atMs + below(drainMs);
  const restarts = places.map(
    (place): Disaster => ({
      kind: 'restart',
      atMs: deployedAtMs + place * pick(1_000, 20_000),
      place,
      forMs: below(2_000),
    }),
  );
  const troubledMs = atMs + drainMs + (backfill === inOutbox ? 4 : fault ? 30 : 8) * minute;
  const traffic = Array.from({ length: Math.floor(troubledMs / minute) }, (_, index) => ({
    atMs: index * minute + below(minute),
    messages: 1,
    isInTransaction: true,
  }));
  return {
    seed,
    troubledMs,
    spared: [],
    setup: {
      concurrency,
      transaction: isBelow(0.5),
      handlerMs: Math.min(Math.round((drainMs * concurrency * places.length) / 160), 20_000),
      publishMs: pick(20, 1_500),
      publisherCallMs: backfill === inOutbox ? 3_000 : 0,
      reorderedMs: fault === 'stopped' || isBelow(0.5) ? pick(5_000, 30_000) : drainMs,
      fault,
    },
    backfillAtMs: atMs,
    publishings: [backfill, ...traffic],
    disasters: fault !== 'stopped' && isBelow(0.7) ? restarts : [],
    broker: calmBroker,
    calls: calmCalls,
    handler: { fails: 0, slow: 0, slowMs: 0, killed: 0, frozen: 0 },
    skewsMs: places.map(() => 0),
  };
}
