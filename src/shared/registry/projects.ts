import type { Store } from '../backends/store/store.ts';
import {
  coordinationIds,
  type LeaseFields,
  recordAccessor,
  unheldAfter,
} from '../core/coordination.ts';
import { projectOf } from '../core/names.ts';
import type { System } from '../core/ports.ts';
import { refuseUnreadable, versionOrAbsent } from '../core/records.ts';
import { withStoreTimeouts } from '../core/time.ts';
import { outboxOptions } from '../outbox/options.ts';
import { historyIn } from './decide-history.ts';
import {
  changesDecisions,
  type ProjectUse,
  possibleOriginals,
  sightingsIn,
  withSightings,
} from './decide-sharing.ts';

/** The projects of a database (**wire**). */
type ProjectsRecord = LeaseFields & { readonly projects?: readonly ProjectUse[] };

const projectsRecord = recordAccessor<ProjectsRecord>(coordinationIds.projects, 'forever');
const maxRows = 1_000;
const storeTimeoutMs = outboxOptions.storeTimeoutMs.default;

export type ProjectUpdate = Pick<ProjectUse, 'id' | 'topics'> & {
  readonly allowed?: readonly string[];
  /** The `relay` command, on a database that several projects can reach. */
  readonly isRelay: boolean;
  /** `ifUnregistered` also saves a single project, if it has no registration. */
  readonly save: 'never' | 'ifSeveral' | 'ifUnregistered';
};

/**
 * Combines the recorded projects with the registry, whose records expire and are replaced.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function updateProjects(
  store: Pick<Store<unknown>, 'services' | 'relayLeases' | 'inspect'>,
  system: System,
  { save, isRelay, ...own }: ProjectUpdate,
): Promise<readonly ProjectUse[]> {
  const coordination = { store: store.relayLeases, system, storeTimeoutMs };
  const timed = <S extends object>(part: S) =>
    withStoreTimeouts(part, system.clock, storeTimeoutMs);
  const queries = timed(store.inspect.begin());
  // Read first: a process records a project before it replaces that project's registration.
  const registrations = await timed(store.services).list(maxRows);
  const nowMs =
    Math.max(0, ...registrations.map((one) => one.nowMs)) || (await queries.fetchNowMs());
  const sightings = [...sightingsIn(registrations), { ...own, firstMs: nowMs }];
  for (;;) {
    const current = await projectsRecord.settledGet(coordination);
    if (current) refuseUnreadable(current.record, 'the projects of the database');
    const before: Partial<ProjectsRecord> = current?.record ?? {};
    let projects = withSightings(before.projects ?? [], sightings);
    const isUnregistered = projects.some(({ id, lastMs }) => id === own.id && lastMs === 0);
    const isCentralRelay = isRelay && isUnregistered;
    const originals = possibleOriginals(projects, own.id);
    if (isCentralRelay && originals.length > 0) {
      // A project without services writes no outbox entries, so a new entry is a sign of life.
      const { rows } = await queries.dueEntries(nowMs, maxRows);
      const writes = rows.map(({ topic, createdAtMs }) => ({
        id: projectOf(topic) ?? '',
        firstMs: createdAtMs,
        lastMs: createdAtMs,
      }));
      projects = withSightings(
        projects,
        writes.filter(({ id }) => originals.includes(id)),
      );
    }
    const isWanted = projects.length > 1 || (save === 'ifUnregistered' && isUnregistered);
    if (save !== 'never' && isWanted && changesDecisions(before.projects ?? [], projects)) {
      const record: ProjectsRecord = {
        ...before,
        ...unheldAfter(before, system.randomId()),
        projects,
      };
      const put = await projectsRecord.settledPut(coordination, record, versionOrAbsent(current));
      if (put.kind !== 'applied') continue;
    }
    // Where registrations lack a history, a relay may have served them without leaving a record.
    const isBeforeUpgrade =
      registrations.length > 0 && !registrations.some(({ record }) => historyIn(record));
    return isCentralRelay && isBeforeUpgrade
      ? withSightings(projects, [{ id: own.id, firstMs: nowMs, allowed: originals }])
      : projects;
  }
}
