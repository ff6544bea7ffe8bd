import type { EmulatorOptions } from '../emulator/server.ts';
import { didYouMean } from '../shared/core/nearest-name.ts';

type Group = 'ports' | 'faults' | 'pubsub' | 'firestore' | 'tasks';

/**
 * For each nested emulator option, its known keys, with their allowed values if these are fixed.
 */
const groups: {
  readonly [Name in Group]: Readonly<
    Record<keyof NonNullable<EmulatorOptions[Name]>, readonly string[] | undefined>
  >;
} = {
  ports: { pubsub: undefined, firestore: undefined, tasks: undefined },
  faults: { seed: undefined, rules: undefined },
  pubsub: { ordering: ['batch', 'strict'], exactlyOnce: ['faithful', 'clean'] },
  firestore: { lockTimeoutMs: undefined, indexes: undefined },
  tasks: { tombstoneMs: undefined },
};

/**
 * Options that a user might nest under one emulated service, but that work only at the top level.
 */
const topLevel = ['time', 'faults', 'strict', 'production', 'appEngineUrl'];

/** Warnings about nested options that the emulator does not read, or whose value it does not know. */
export const ignoredOptionWarningsOf = (options: EmulatorOptions): readonly string[] =>
  Object.entries<Readonly<Record<string, readonly string[] | undefined>>>(groups).flatMap(
    ([group, members]) =>
      Object.entries(Object(options[group as Group])).flatMap(([name, value]) => {
        if (value === undefined) return [];
        const path = `${group}.${name.slice(0, 60)}`;
        if (!Object.hasOwn(members, name))
          return `startEmulator has no option ${path}, so it is ignored${adviceOn(name, Object.keys(members))}`;
        const values = members[name];
        return !values || values.includes(value as string)
          ? []
          : `startEmulator does not know this value of ${path}; it must be ${values.join(' or ')}`;
      }),
  );

const adviceOn = (name: string, known: readonly string[]): string =>
  topLevel.includes(name)
    ? `. It belongs at the top level, { ${name} }`
    : didYouMean(name, known) || `. There are ${known.join(', ')}`;
