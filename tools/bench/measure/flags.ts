import { matchesGlob } from 'node:path';

/** The names that match any of the glob patterns. @throws for a pattern that matches no name */
export function matching(
  what: string,
  names: readonly string[],
  patterns: readonly string[],
): string[] {
  const matches = patterns.flatMap((pattern) => {
    const found = names.filter((name) => matchesGlob(name, pattern));
    if (found.length > 0) return found;
    throw new Error(`no ${what} matches "${pattern}"; there are: ${names.join(', ')}`);
  });
  return [...new Set(matches)];
}

export function positive(flag: string, text: string): number {
  if (Number.isFinite(Number(text)) && Number(text) > 0) return Number(text);
  throw new Error(`--${flag} is "${text}"; it must be a number above 0`);
}

export function whole(flag: string, text: string, least: number): number {
  if (/^\d+$/.test(text) && Number(text) >= least) return Number(text);
  throw new Error(`--${flag} is "${text}"; it must be a whole number from ${least}`);
}
