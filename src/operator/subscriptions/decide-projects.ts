import { projectOf, shortName } from '../../shared/core/names.ts';

const hasProjectNumber = (name: string): boolean => /^\d+$/.test(projectOf(name) ?? '');

/**
 * Compares a subscription's full name with the full names that the database has for its short name.
 * @returns `shared` if the database also has subscriptions of other projects, and `unverified` if a
 * project number would have to be compared with a project id
 */
export function compareProjects(
  given: string,
  known: readonly string[],
): 'same' | 'shared' | 'unverified' | 'other' {
  if (known.every((name) => name === given)) return 'same';
  if (known.includes(given)) return 'shared';
  return known.some((name) => hasProjectNumber(name) !== hasProjectNumber(given))
    ? 'unverified'
    : 'other';
}

export const unverifiedProjectText = (given: string, known: readonly string[]): string =>
  `${given} may not be ${known.join(' or ')}, because a project number cannot be compared with a project id; pass that name, or ${shortName(given)}`;
