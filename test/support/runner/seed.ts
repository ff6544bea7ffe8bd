/**
 * Helpers for tests with random input. `npm run test:search` runs every test file that imports this
 * module with a fresh seed and with larger input sizes.
 */

/** The seed of all random input. Fixed, unless `TEST_SEED` names another. */
export const seed: number = seedOf(process.env.TEST_SEED);

/** Selects an input size: `search` in the search tier, and `usual` in all other tiers. */
export const searchSize = <Size>({
  usual,
  search,
}: {
  readonly usual: Size;
  readonly search: Size;
}): Size => (process.env.TEST_TIER === 'search' ? search : usual);

/** @throws Error if the value is set and is not a seed */
export function seedOf(value: string | undefined): number {
  const text = value?.trim() ?? '';
  if (text === '') return 1;
  if (/^\d+$/.test(text) && Number(text) < 2 ** 32) return Number(text);
  throw new Error(
    `TEST_SEED is ${JSON.stringify(value)}; it must be a whole number from 0 to ${2 ** 32 - 1}`,
  );
}
