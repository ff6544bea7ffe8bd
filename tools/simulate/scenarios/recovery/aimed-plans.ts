import { choicesOf, withoutFaults } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';
import type { Act, Plan } from './plan.ts';

/** Several, because only some redrives publish to the topic, and only those depend on the record. */
const conflicts = ['b', 'c', 'd', 'e'].map((key, index) => ({ key, atMs: (4 + index) * minute }));

/**
 * Two replayed streams use the same keys, and an operator redrives the conflicts. Their dedup records
 * belong to the round of the replay. Each redrive precedes the next look, because the checks of the
 * views cannot tell which stream's message a key means.
 */
const conflictAfterReplay = (plan: Plan): Plan => ({
  ...withoutFaults(plan),
  items: [
    { id: 'a1', key: 'a1', stream: 's', atMs: 70_000 },
    { id: 'a2', key: 'a2', stream: 't', atMs: 70_000 },
    ...conflicts.flatMap(({ key, atMs }) => [
      { id: `${key}1`, key: `${key}1`, stream: 's', atMs },
      { id: `${key}2`, key: `${key}1`, stream: 't', atMs: atMs + 15_000 },
    ]),
  ],
  acts: [
    { name: 'replay', kind: 'replay', atMs: 2 * minute },
    ...conflicts.map(
      ({ key, atMs }): Act => ({ name: `redrive-of-${key}`, kind: 'redrive', atMs: atMs + 30_000 }),
    ),
  ],
  setup: {
    ...plan.setup,
    onPoison: 'deadLetter',
    killedCommands: 0,
    deployments: [],
    advisedFromMs: 10 * minute,
  },
});

/**
 * Replaces one plan in a hundred, but no mixed one: the previous release does not find the record
 * of an accepted conflict.
 */
export const withAim = (plan: Plan): Plan =>
  !plan.release && choicesOf(plan.seed, 'conflicts').isBelow(0.01)
    ? conflictAfterReplay(plan)
    : plan;
