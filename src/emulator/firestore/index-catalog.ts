import type { Journal } from '../core/journal.ts';
import { checkIndexes, type IndexDefinitions } from './index-definitions.ts';
import { shippedIndexes } from './shipped-indexes.ts';

/** The admin API lists all collection groups under this id. */
export const everyGroup = '-';

type Definitions = Required<IndexDefinitions>;
/** The definitions that the admin API has changed, by collection group. */
type Changes = Map<string, Definitions>;

const kind = 'firestore-indexes';

export type IndexCatalog = ReturnType<typeof createIndexCatalog>;

/**
 * Holds the indexes and field settings of each database. The definitions in `given` apply to all
 * databases, except for collection groups that have been changed through the admin API.
 * @param isStrict use the toolkit's own index definitions if `given` is undefined
 * @throws Error that names the invalid entry of `given`
 */
export function createIndexCatalog(given: unknown, isStrict: boolean, journal: Journal) {
  let configured = given === undefined ? undefined : checkIndexes(given);
  const shipped = isStrict && !configured ? shippedIndexes() : undefined;
  const changes = new Map(journal.load<Changes>(kind));
  const configuredFor = (group: string) => configured ?? shipped?.(group);

  function listed(database: string, group: string): Definitions {
    const changed: Changes = changes.get(database) ?? new Map();
    const isListed = (id: string) => group === everyGroup || group === id;
    const isKept = ({ collectionGroup }: { readonly collectionGroup: string }) =>
      isListed(collectionGroup) && !changed.has(collectionGroup);
    const { indexes = [], fieldOverrides = [] } = configuredFor(group) ?? {};
    const own = [...changed].flatMap(([id, definitions]) => (isListed(id) ? definitions : []));
    return {
      indexes: [...indexes.filter(isKept), ...own.flatMap((one) => one.indexes)],
      fieldOverrides: [
        ...fieldOverrides.filter(isKept),
        ...own.flatMap((one) => one.fieldOverrides),
      ],
    };
  }

  return {
    listed,

    /**
     * The index definitions that queries are checked against. If the emulator was given none,
     * returns `undefined`, and every query is served regardless of the indexes added through the
     * admin API.
     */
    enforced(database: string, group: string): IndexDefinitions | undefined {
      const definitions = configuredFor(group);
      return definitions && (changes.get(database)?.get(group) ?? definitions);
    },

    change(database: string, group: string, replaced: IndexDefinitions): void {
      const changed = new Map(changes.get(database));
      changes.set(database, changed.set(group, { ...listed(database, group), ...replaced }));
      journal.put(kind, database, changed);
    },

    /** Replaces the configured definitions, and discards the changes made through the admin API. */
    configure(definitions: unknown): void {
      configured = checkIndexes(definitions);
      for (const database of changes.keys()) journal.delete(kind, database);
      changes.clear();
    },
  };
}
