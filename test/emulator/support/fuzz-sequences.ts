import * as fc from 'fast-check';
import { expect } from 'vitest';
import { expectPermanent, fuzzing } from '../../support/clients/fuzz-service.ts';
import type { Answer } from '../../support/clients/wire-client.ts';
import { searchSize } from '../../support/runner/seed.ts';

/** Three random numbers below 1,000, from which a step chooses its arguments. */
export type Picks = readonly [number, number, number];
/** Named steps. Each makes one or more calls, or advances time. Its last response is checked. */
export type Steps = Readonly<Record<string, (picks: Picks) => Promise<Answer | undefined>>>;

export function picked<T>(from: readonly T[], pick: number): T {
  const chosen = from[pick % from.length];
  if (chosen === undefined) throw new Error('there is nothing to pick from');
  return chosen;
}

const length = 300;

/**
 * Runs long random sequences of calls on a few resources, so that each call meets the state that
 * earlier calls left.
 */
export async function walks(
  steps: Steps,
  prepare: () => Promise<unknown>,
  alsoAllowed: readonly string[] = [],
): Promise<void> {
  const pick = fc.nat(999);
  const step = fc.record({
    name: fc.constantFrom(...Object.keys(steps)),
    picks: fc.tuple(pick, pick, pick),
  });
  let answered = 0;
  const property = fc.property(
    fc.array(step, { minLength: length, maxLength: length, size: 'max' }),
    async (walk) => {
      await prepare();
      for (const { name, picks } of walk) {
        const answer = await steps[name]?.(picks);
        if (!answer) continue;
        expectPermanent(answer, alsoAllowed);
        if (answer.code === 'OK') answered += 1;
      }
    },
  );
  const numRuns = Number(process.env.FUZZ_WALKS ?? searchSize({ usual: 2, search: 20 }));
  await fc.assert(property, { ...fuzzing(2), numRuns });
  // A sequence in which every call is rejected would prove nothing. Usually about 125 calls
  // succeed, but only 60 if the sequence deletes many resources early.
  expect(answered / numRuns).toBeGreaterThan(length / 8);
}
