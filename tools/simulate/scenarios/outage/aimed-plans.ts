import { choicesOf, withoutFaults } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';
import type { Item, Plan, Setup } from './plan.ts';

// Situations of a pause or a replay that random plans rarely reach.

const atMs = 3 * minute;

const planWith = (
  plan: Plan,
  setup: Pick<Setup, 'aim' | 'acts'> & Partial<Setup>,
  items: readonly Item[],
): Plan => ({
  ...withoutFaults(plan),
  items,
  setup: {
    ...plan.setup,
    downFromMs: 0,
    downUntilMs: 0,
    retainedFromMs: 0,
    onPoison: 'retry',
    maxAttempts: 20,
    maxDeliveryAttempts: undefined,
    killedCommands: 0,
    outageAfterSeekMs: 0,
    ...setup,
  },
});

const singles = (name: string, length: number, atMs: number): Item[] =>
  Array.from({ length }, (_, index) => ({ id: `${name}${index + 1}`, atMs }));

/** Idle receivers get messages during a pause. With `onOutage: 'open'`, no later step reads it. */
const pauseWhileIdle = (plan: Plan): Plan =>
  planWith(
    plan,
    {
      aim: 'pause',
      delivery: 'push',
      transaction: false,
      onOutage: 'open',
      acts: [
        { kind: 'pause', atMs },
        { kind: 'resume', atMs: atMs + minute },
      ],
    },
    [...singles('a', 6, minute), ...singles('b', 6, atMs + 20_000)],
  );

/** The workers have read the directives shortly before a replay, and rely on their listeners. */
const lateListeners = (plan: Plan): Plan =>
  planWith(
    plan,
    {
      aim: 'replay',
      delivery: 'pull',
      hasLateListeners: true,
      acts: [{ kind: 'replay', atMs, fromMs: 0 }],
    },
    [...singles('a', 6, minute), ...singles('b', 6, atMs - 10_000)],
  );

/** A replay rewinds a blocked stream to a message that Pub/Sub has not retained. */
const rewindOfBlocked = (plan: Plan): Plan =>
  planWith(
    plan,
    {
      aim: 'replay',
      onPoison: 'block',
      maxAttempts: 3,
      retainedFromMs: 30_000,
      downFromMs: 30_000,
      downUntilMs: 3 * atMs,
      acts: [
        { kind: 'replay', atMs: 3 * atMs, fromMs: 0 },
        { kind: 'unblock', atMs: 4 * atMs, by: 'resume' },
      ],
    },
    [10_000, minute, minute + 5_000].map((atMs, index) => ({
      id: `a${index + 1}`,
      atMs,
      stream: 's',
    })),
  );

/** Replaces three plans in a hundred. The previous release misses a replay if its listener is late. */
export function withAim(plan: Plan, isMixed: boolean): Plan {
  const aims = [pauseWhileIdle, isMixed ? undefined : lateListeners, rewindOfBlocked];
  return aims[choicesOf(plan.seed, 'aim').below(100)]?.(plan) ?? plan;
}
