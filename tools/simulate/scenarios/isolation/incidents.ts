import type { Choices, Disaster } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';
import {
  type Behaviour,
  type Item,
  realFlowControl,
  type Setup,
  scaledFlowControl,
} from './plan.ts';

export interface Incident extends Partial<Setup> {
  readonly items: readonly Item[];
  readonly forMs: number;
  readonly disasters?: readonly Disaster[];
  readonly workers?: number;
  readonly joinsAtMs?: readonly number[];
}

export const times = <T>(length: number, make: (n: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index + 1));

/** Every second message has its own stream. */
const healthy = (fromMs: number, stepMs: number): Item[] =>
  times(8, (n) => ({
    id: `h${n}`,
    atMs: fromMs + n * stepMs,
    behaviour: 'healthy',
    ...(n % 2 === 0 && { stream: `h${n}` }),
  }));

const streamBacklog = (length: number, first: Behaviour): Item[] =>
  times(length, (n) => ({
    id: `a${n}`,
    atMs: 5_000,
    stream: 'a',
    behaviour: n === 1 ? first : 'slow',
  }));

interface BacklogSize {
  readonly flowControl: number;
  /** How many messages the backlog has. */
  readonly length: number;
}

/**
 * From half of a worker's flow control to several times as much. Some runs have the real limit,
 * because the toolkit's own thresholds are not scaled down.
 */
function backlogSize({ isBelow, below }: Choices): BacklogSize {
  const [flowControl, windows] = isBelow(0.2) ? [realFlowControl, 3] : [scaledFlowControl, 5];
  return { flowControl, length: flowControl / 2 + below((windows - 0.5) * flowControl) };
}

/** One stream has a backlog, and is slow, hangs, or fails until it is blocked or diverted. */
function backlog(choices: Choices): Incident {
  const { pick } = choices;
  const { flowControl, length } = backlogSize(choices);
  const workers = pick(1, 1, 1, 2);
  const first = pick<Behaviour>('slow', 'slow', 'hangs', 'hangs', 'fails');
  return {
    aim: 'backlog',
    workers,
    flowControl,
    forMs: 2 * minute,
    items: [...streamBacklog(length, first), ...healthy(5_000, 1_000)],
    ...(first === 'fails' && { onPoison: pick('block', 'divert') }),
    concurrency: pick(1, 1, 1, 2, 5, 20),
  };
}

/**
 * More streams have a backlog than a worker has slots or connections. Another worker joins before,
 * while or after the backlog is parked, or has been running.
 */
function sharing(choices: Choices): Incident {
  const { pick, below, isBelow } = choices;
  const { flowControl, length } = backlogSize(choices);
  const slots = pick(1, 2, 4);
  const streams = slots + pick(1, 2, 3, 8);
  // By then, the workers are no longer new.
  const atMs = pick(5_000, 5_000, 70_000);
  const workers = pick(1, 1, 1, 2);
  const joins = workers === 1 || isBelow(0.3);
  // The first streams may be longer, so that one worker finishes before the other.
  const streamOf = pick<(n: number) => number>(
    (n) => n % streams,
    () => Math.min(below(streams), below(streams)),
  );
  return {
    aim: 'sharing',
    delivery: 'pull',
    workers,
    flowControl,
    forMs: atMs + 2 * minute,
    joinsAtMs: joins ? [atMs + pick(below(2_000) - 2_000, below(10_000), below(minute))] : [],
    ...(isBelow(0.5)
      ? { concurrency: slots }
      : { concurrency: pick(20, 100), transaction: true, connections: slots }),
    items: [
      ...times(
        length,
        (n): Item => ({ id: `a${n}`, atMs, stream: `a${streamOf(n)}`, behaviour: 'slow' }),
      ),
      ...healthy(atMs, pick(1_000, 8_000)),
    ],
  };
}

/** The retries of more keys or streams hang than there are slots. */
function retries({ pick, isBelow }: Choices): Incident {
  const place = pick<(n: number) => Partial<Item>>(
    () => ({}),
    (n) => ({ stream: `f${n}` }),
    (n) => ({ orderingKey: `f${n}` }),
  );
  const failing = (n: number, id: string, atMs: number): Item => ({
    id,
    atMs,
    behaviour: 'failsThenHangs',
    ...place(n),
  });
  const hasFollowers = Object.keys(place(1)).length > 0;
  return {
    aim: 'retries',
    forMs: 4 * minute,
    concurrency: pick(1, 2, 5),
    hasRetryOption: isBelow(0.6),
    workers: pick(1, 1, 2),
    items: [
      ...times(12, (n) => failing(n, `f${n}`, 5_000)),
      ...times(hasFollowers ? 24 : 0, (n) => failing((n % 12) + 1, `g${n}`, 30_000 + n * 2_000)),
      ...healthy(30_000, pick(100, 7_000)),
      { id: 'w1', atMs: 40_000, behaviour: 'waits' },
      { id: 'o1', atMs: 35_000, behaviour: 'failsOnce', stream: 'o' },
    ],
  };
}

const kills = (count: number, place: number, everyMs: number): Disaster[] =>
  times(count, (n) => ({ kind: 'kill', place, atMs: n * everyMs, forMs: 1_000 }));

/** Under a dead-letter policy, a worker with a backlog is killed or crashes again and again. */
function crashes({ pick, isBelow }: Choices, delivery: Setup['delivery']): Incident {
  const hasPoison = isBelow(0.3);
  const plain = times(
    120,
    (n): Item => ({ id: `p${n}`, atMs: 5_000, behaviour: 'slow', takesMs: 6_000 }),
  );
  const incident: Incident = {
    aim: 'crashes',
    forMs: 4 * minute,
    concurrency: pick(1, 2, 5),
    maxDeliveryAttempts: 5,
    hasRetryOption: false,
    disasters: hasPoison ? [] : kills(7, 0, pick(14_000, 18_000, 25_000)),
    items: [
      ...times(Number(hasPoison), (): Item => ({ id: 'x1', atMs: 4_990, behaviour: 'crashes' })),
      ...(isBelow(0.6)
        ? [...streamBacklog(2 * scaledFlowControl, 'slow'), ...healthy(5_000, 8_000)]
        : plain),
    ],
  };
  if (delivery === 'push' || hasPoison || isBelow(0.4)) return incident;
  if (isBelow(0.5)) {
    const keys = pick(1, 5);
    const items = plain.map((item, index) => ({ ...item, orderingKey: `p${index % keys}` }));
    if (isBelow(0.3)) return { ...incident, items };
    // Each worker starts after the leases have ended, and lives for three seconds.
    const disasters = kills(7, 0, 65_000).map((kill) => ({ ...kill, forMs: 62_000 }));
    return { ...incident, items, disasters, forMs: 9 * minute };
  }
  // Each worker starts after the ack deadlines have passed, and lives for three seconds.
  const disasters = kills(7, 0, 19_000).map((kill) => ({ ...kill, forMs: 16_000 }));
  return { ...incident, disasters, items: streamBacklog(2 * scaledFlowControl, 'slow') };
}

/** A crash loop ends with a worker that has stored a retry, beside an idle worker. */
const standby = ({ below }: Choices): Incident => ({
  aim: 'standby',
  delivery: 'pull',
  workers: 2,
  forMs: 4 * minute,
  items: [{ id: 'w1', atMs: minute + 44_000 + below(2_000), behaviour: 'waits' }],
  disasters: kills(8, 1, 6_000).map((kill, index) => ({
    ...kill,
    atMs: minute + kill.atMs,
    forMs: index < 7 ? kill.forMs : 10 * minute,
  })),
});

/** Slow messages without a stream keep every slot busy, and more keep arriving. */
function busy({ pick }: Choices, delivery: Setup['delivery']): Incident {
  const keys = pick(0, 0, 0, 0, 10);
  const takesMs = pick(1_000, 6_000);
  const slow = (id: string, atMs: number, n: number): Item => ({
    id,
    atMs,
    behaviour: 'slow',
    takesMs,
    ...(keys > 0 && { orderingKey: `p${n % keys}` }),
  });
  return {
    aim: 'busy',
    delivery: pick(delivery, 'pull'),
    forMs: 4 * minute,
    concurrency: pick(1, 2, 2, 5),
    hasRetryOption: pick(true, false),
    items: [
      ...times(60, (n) => slow(`p${n}`, 5_000, n)),
      ...times(90, (n) => slow(`q${n}`, 5_000 + n * 500, n)),
      ...healthy(5_000, 8_000),
    ],
  };
}

/** A few messages arrive at idle workers, and each attempt may end in a kill. */
function interruptions({ pick }: Choices): Incident {
  const place = pick<Partial<Item>>({}, {}, { stream: 'i' }, { orderingKey: 'i' });
  return {
    aim: 'interruptions',
    forMs: 8 * minute,
    workers: pick(1, 1, 2),
    hasRetryOption: pick(true, false),
    items: [
      { id: 'i1', atMs: 5_000, behaviour: 'interrupted', kills: pick(1, 2, 5, 5), ...place },
      ...times(6, (n): Item => ({ id: `p${n}`, atMs: 5_000 + n * 300, behaviour: 'slow' })),
      ...healthy(5_000, pick(300, 30_000)),
    ],
  };
}

type MakeIncident = (choices: Choices, delivery: Setup['delivery']) => Incident;

/** An incident is listed as often as it should occur. */
export const incidents: readonly [MakeIncident, ...MakeIncident[]] = [
  backlog,
  backlog,
  backlog,
  sharing,
  sharing,
  sharing,
  retries,
  retries,
  retries,
  crashes,
  crashes,
  standby,
  busy,
  busy,
  busy,
  interruptions,
  interruptions,
];
