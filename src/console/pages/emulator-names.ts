import type { View } from '../view.ts';

/** The id alone, where it is of the project that the console is about. */
export function shortName(name: string, { place }: Pick<View, 'place'>): string {
  return name.startsWith(`projects/${place.project}/`) ? name.slice(name.lastIndexOf('/') + 1) : name;
}
