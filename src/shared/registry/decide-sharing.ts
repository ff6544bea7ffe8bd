import { projectOf } from '../core/names.ts';
import type { Stored } from '../core/ports.ts';
import { registrationIn } from './decide.ts';
import { historyIn } from './decide-history.ts';

// In a copy of a database, the original's services never write after the copy's project has
// appeared. In a shared database, they do.

/** A project that has used a database (**wire**). Times are by the database's clock. */
export type ProjectUse = {
  readonly id: string;
  /** When the project appeared; 0 if its registrations lack a history. */
  readonly firstMs: number;
  /** The latest known write of its services; 0 if only commands have run. */
  readonly lastMs: number;
  /** The projects whose work an operator has allowed it to do. */
  readonly allowed: readonly string[];
  /** The topics of other projects that its own code publishes to. */
  readonly topics: readonly string[];
};

/** What one record shows about a project. */
export type Sighting = Pick<ProjectUse, 'id' | 'firstMs'> & Partial<ProjectUse>;

/** A new registration takes `sinceMs` from the clock of its process. */
const clockSkewMs = 60_000;

export function sightingsIn(registrations: readonly Stored<unknown>[]): Sighting[] {
  return registrations.flatMap(({ record, writtenAtMs }) => {
    const id = registrationIn(record)?.service.project;
    const sinceMs = historyIn(record)?.sinceMs;
    const firstMs = sinceMs ? Math.min(sinceMs + clockSkewMs, writtenAtMs) : 0;
    return id === undefined ? [] : { id, firstMs, lastMs: writtenAtMs };
  });
}

/** Adds sightings to the recorded projects. The recorded time of an appearance never changes. */
export function withSightings(
  recorded: readonly ProjectUse[],
  sightings: readonly Sighting[],
): ProjectUse[] {
  return [...Map.groupBy([...recorded, ...sightings], ({ id }) => id)].map(([id, all]) => ({
    id,
    firstMs:
      recorded.find((one) => one.id === id)?.firstMs ?? Math.min(...all.map((one) => one.firstMs)),
    lastMs: Math.max(...all.map(({ lastMs = 0 }) => lastMs)),
    allowed: [...new Set(all.flatMap(({ allowed = [] }) => allowed))],
    topics: [...new Set(all.flatMap(({ topics = [] }) => topics))],
  }));
}

/** The projects whose database this one may be a copy of, as seen from the project `ownId`. */
export function possibleOriginals(projects: readonly ProjectUse[], ownId: string): string[] {
  const own = projects.find(({ id }) => id === ownId);
  return projects
    .filter(({ id, lastMs }) => id !== ownId && lastMs > 0)
    .filter(({ id, lastMs }) => !own || (lastMs <= own.firstMs && !own.allowed.includes(id)))
    .map(({ id }) => id);
}

/**
 * Decides whether a process may act on a stored resource name. Stored work does not name its writer,
 * so a resource of a project that is unknown here may be the original's too.
 * @returns the project that an operator would have to allow, or `undefined` to act
 */
export function heldFor(
  name: string,
  ownId: string,
  projects: readonly ProjectUse[],
): string | undefined {
  const target = projectOf(name) ?? ownId;
  const isOwn = projects.some(({ id, topics }) => id === ownId && topics.includes(name));
  if (target === ownId || isOwn) return undefined;
  const originals = possibleOriginals(projects, ownId);
  const hasServices = projects.some(({ id, lastMs }) => id === target && lastMs > 0);
  return originals.find((id) => id === target || !hasServices);
}

/** A heartbeat that changes no decision is not worth a write. */
export function changesDecisions(
  before: readonly ProjectUse[],
  after: readonly ProjectUse[],
): boolean {
  const summaryOf = (all: readonly ProjectUse[]) =>
    JSON.stringify(
      all.map((one) => [one.lastMs > 0, one.allowed, one.topics, possibleOriginals(all, one.id)]),
    );
  return summaryOf(before) !== summaryOf(after);
}

export const heldReason = (original: string, ownId: string): string =>
  `this database may be a copy: no service of the project ${original} has written to it since the project ${ownId} began to use it`;

export const heldAdvice = (command: string): string =>
  `In a copy, leave that work alone. If both projects share this database, or the service has moved, run \`${command}\``;
