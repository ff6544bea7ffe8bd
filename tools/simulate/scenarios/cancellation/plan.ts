import { type Choices, choicesOf, type TroubledPlan, troublesOf } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';

/** The messages and cancellations of one delay id. An instruction that recurs is a repeat. */
export const messageNames = ['message', 'replacement'] as const;
export const cancellationNames = ['cancellation', 'second-cancellation'] as const;
export type InstructionName = (typeof messageNames | typeof cancellationNames)[number];

export interface Step {
  readonly name: InstructionName;
  /** How long the publisher waits after the result of the previous step. */
  readonly afterMs: number;
}

/** What a publisher sends to the delay function for one delay id. */
export interface Item {
  readonly id: string;
  readonly atMs: number;
  readonly steps: readonly Step[];
  readonly delayMs: number;
  /** Whether the due time counts from the publish time of each copy. */
  readonly isRelative: boolean;
  /**
   * Whether the item's messages have sequence numbers. A message without a delay then follows them.
   */
  readonly isNumbered: boolean;
}

export interface Plan extends TroubledPlan {
  /** `hasSchedule`: Cloud Scheduler calls `/relay` of the delay function. */
  readonly setup: { readonly hasSchedule: boolean };
  readonly items: readonly Item[];
}

const troubledMs = 3 * minute;

export function planOf(seed: number): Plan {
  const choices = choicesOf(seed, 'cancellation');
  const troubles = troublesOf(
    choices,
    choices.some(1, 3, (place) => place),
    troubledMs,
  );
  return {
    ...troubles,
    seed,
    troubledMs,
    spared: [],
    setup: { hasSchedule: choices.isBelow(0.5) },
    items: choices.some(2, 6, (index) => itemOf(choices, `call-${index + 1}`)),
  };
}

function itemOf(choices: Choices, id: string): Item {
  const { pick, below, isBelow } = choices;
  const longestGapMs = pick(10, 1_000, 20_000);
  return {
    id,
    atMs: below(2 * minute),
    steps: instructionsOf(choices).map((name) => ({ name, afterMs: below(longestGapMs) })),
    // The shorter delay ends while instructions are still in transit.
    delayMs: isBelow(0.2) ? below(30_000) : 8 * minute + below(minute),
    isRelative: isBelow(0.5),
    isNumbered: isBelow(0.6),
  };
}

function instructionsOf({ pick, some, below }: Choices): readonly InstructionName[] {
  const intended = pick<readonly InstructionName[]>(
    ['message', 'cancellation'],
    ['message', 'cancellation'],
    ['message', 'cancellation', 'replacement'],
    ['message', 'cancellation', 'replacement'],
    ['message', 'replacement', 'cancellation'],
    ['message', 'cancellation', 'replacement', 'second-cancellation'],
    ['cancellation', 'message'],
  );
  // A relay that crashes resends its last instructions, and may crash again before it has resent
  // them all.
  const repeats = some(0, 2, () => {
    const from = below(intended.length);
    return intended.slice(from, pick(intended.length, from + 1));
  });
  return [...intended, ...repeats.flat()];
}
