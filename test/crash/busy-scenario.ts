import { type Body, cuts, type Fault, heldStep, type Subscription } from './case.ts';
import { diceOf } from './dice.ts';

/** One subscription, with its own topic, for each kind of handler that can run in a unit. */
export const busySubscriptions: readonly Subscription[] = [
  { name: 'single', topic: 'singles', transaction: true, retry: true },
  { name: 'batch', topic: 'batches', transaction: true, batch: true },
  { name: 'ordered', topic: 'short-streams', transaction: true, retry: true },
  { name: 'ordered-batch', topic: 'streams', transaction: true, batch: true },
];

export type BusyWave = { readonly topic: string; readonly fault: Fault };

/**
 * The faults to inject, each with its target topic. Every lap contains every kind of fault once,
 * and four laps combine each kind with each subscription.
 */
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
 * A burst of new messages, of which a few fail. Each stream has only two messages, because a longer
 * stream would have to wait for the clock whenever it moves to another worker. Without batches, a
 * message runs in a unit only if its successor has not arrived, so most of those streams have one.
 */
export function burstOf(seed: number, name: string, topic: string): Body[] {
  const { chance, oneOf } = diceOf(seed, name);
  return Array.from({ length: burstSize }, (_, n) => ({
    id: `${name}.${n}`,
    ...(topic === 'streams' && { stream: `${name}-${Math.floor(n / 2)}`, sequence: (n % 2) + 1 }),
    ...(topic === 'short-streams' && { stream: `${name}-${n % 48}`, sequence: n < 48 ? 1 : 2 }),
    ...(chance(0.02) && { failures: [oneOf('error', 'statement', 'retry')] }),
    ...(chance(0.005) && { fate: 'poison' }),
  }));
}
