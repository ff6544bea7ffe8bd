import type { Emulator } from '../../emulator/server.ts';

import type { View } from '../view/view.ts';

/** Shortens a resource name to its id if the resource belongs to the console's project. */
export function shortName(name: string, { place }: Pick<View, 'place'>): string {
  return name.startsWith(`projects/${place.project}/`)
    ? name.slice(name.lastIndexOf('/') + 1)
    : name;
}

/** The projects that have a topic. */
export const projectsOf = ({ pubsub }: Emulator): readonly string[] => [
  ...new Set(pubsub.topics().map(({ name }) => name.split('/')[1] ?? '')),
];
