import fc from 'fast-check';
import { expect } from 'vitest';
import { expectPermanent, fuzzing } from '../../support/clients/fuzz-service.ts';
import type { Answer } from '../../support/clients/wire-client.ts';
import { searchSize } from '../../support/runner/seed.ts';

/** What a step chooses by, each below a thousand. */
export type Picks = readonly [number, number, number];
/** One call, or several, or time that passes; the last answer is judged. */
export type Steps = Readonly<Record<string, (picks: Picks) => Promise<Answer | undefined>>>;

export function picked<T>(from: readonly T[], pick: number): T {
  const chosen = from[pick % from.length];
  if (chosen === undefined) throw new Error('there is nothing to pick from');
  return chosen;
}

const length = 300;

/**
 * Many calls one after the other on a few resources, each of which may meet whatever the ones
 * before have left.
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
  const property = fc.asyncProperty(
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
  // Walks that are refused at every turn would show nothing. About 125 calls of a walk succeed, but
  // only 60 if it deletes much early on.
  expect(answered / numRuns).toBeGreaterThan(length / 8);
}
