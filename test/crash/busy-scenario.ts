import { type Body, cuts, type Fault, heldStep, type Subscription } from './case.ts';
import { diceOf } from './dice.ts';

/** Each way to run under a deferred claim, on a topic of its own. */
export const busySubscriptions: readonly Subscription[] = [
  { name: 'single', topic: 'singles', transaction: true, retry: true },
  { name: 'batch', topic: 'batches', transaction: true, batch: true },
  { name: 'ordered-batch', topic: 'streams', transaction: true, batch: true },
];

export type BusyWave = { readonly topic: string; readonly fault: Fault };

/** Each lap has every kind of fault. In three laps, each kind meets each subscription. */
export function busyWavesOf(seed: number, laps: number): BusyWave[] {
  const kinds = ['kill', 'freeze', 'partition', 'server kill', ...cuts] as const;
  const waveOf = (kind: Fault['kind'], turn: number): BusyWave => ({
    topic: (busySubscriptions[(seed + turn) % busySubscriptions.length] as Subscription).topic,
    fault: { kind, step: heldStep, count: 1 },
  });
  const lapOf = (lap: number) => kinds.map((kind, index) => waveOf(kind, lap + index));
  const waves = Array.from({ length: laps }, (_, lap) => lapOf(lap)).flat();
  return diceOf(seed, 'busy faults').shuffled([...waves, waveOf('failover', 0)]);
}

export const burstSize = 64;

/**
 * New messages, of which a few fail. A stream has only two, because a longer stream would wait for
 * time whenever it passes to another worker.
 */
export function burstOf(seed: number, name: string, topic: string): Body[] {
  const { chance, oneOf } = diceOf(seed, name);
  return Array.from({ length: burstSize }, (_, n) => ({
    id: `${name}.${n}`,
    ...(topic === 'streams' && { stream: `${name}-${Math.floor(n / 2)}`, sequence: (n % 2) + 1 }),
    ...(chance(0.02) && { failures: [oneOf('error', 'statement', 'retry')] }),
    ...(chance(0.005) && { fate: 'poison' }),
  }));
}
