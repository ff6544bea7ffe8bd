import { allPages, type Rest } from './rest.ts';

/** An index in the JSON form of the admin API. */
export type AdminIndex = {
  readonly queryScope?: string;
  readonly apiScope?: string;
  readonly fields?: readonly { readonly fieldPath?: string; readonly order?: string }[];
  /** `CREATING`, `READY` or `NEEDS_REPAIR`. */
  readonly state?: string;
};

export type FieldConfig = {
  readonly indexConfig?: {
    readonly usesAncestorConfig?: boolean;
    readonly reverting?: boolean;
    readonly indexes?: readonly AdminIndex[];
  };
  /** Its state is `CREATING`, `ACTIVE` or `NEEDS_REPAIR`. */
  readonly ttlConfig?: { readonly state?: string };
};

/** `id` is the last part of the full name: an index id or a field path. */
export type Listed<Item> = Item & { readonly collection: string; readonly id: string };

export type Operation = {
  readonly name?: string;
  readonly done?: boolean;
  readonly error?: { readonly code?: number; readonly message?: string };
};

export type FirestoreAdmin = ReturnType<typeof firestoreAdmin>;

/** Firestore's admin API for one database. Each call fails with the service's gRPC status. */
export function firestoreAdmin(rest: Rest, projectId: string, database: string) {
  const name = `projects/${projectId}/databases/${database}`;
  const headers = { 'x-goog-request-params': `name=${encodeURIComponent(name)}` };
  const send: Rest = (call) => rest({ ...call, headers });
  const groupPath = (collection: string) => `${name}/collectionGroups/${collection}`;

  async function list<Item>(
    member: string,
    groups: readonly string[],
    query = {},
  ): Promise<Listed<Item>[]> {
    const lists = groups.map((group) =>
      allPages<Item & { name: string }>(send, member, {
        path: `${groupPath(group)}/${member}`,
        query,
      }),
    );
    return (await Promise.all(lists)).flat().map((item) => {
      const [, collection = '', id = ''] =
        /\/collectionGroups\/([^/]+)\/\w+\/(.+)$/s.exec(item.name) ?? [];
      return { ...item, collection, id };
    });
  }

  return {
    database: () => send<{ type?: string; databaseEdition?: string }>({ path: name }),
    /** The composite indexes. */
    indexes: (groups = allGroups) => list<AdminIndex>('indexes', groups),
    /** The fields that have a TTL policy or index settings of their own. */
    fields: (groups = allGroups) =>
      list<FieldConfig>('fields', groups, {
        filter: 'indexConfig.usesAncestorConfig=false OR ttlConfig:*',
      }),
    createIndex: (collection: string, index: AdminIndex) =>
      send<Operation>({ path: `${groupPath(collection)}/indexes`, body: index }),
    deleteIndex: (collection: string, id: string) =>
      send<object>({ path: `${groupPath(collection)}/indexes/${id}`, method: 'DELETE' }),
    /** Changes only the parts that `config` has. */
    updateField: (collection: string, field: string, config: FieldConfig) =>
      send<Operation>({
        path: `${groupPath(collection)}/fields/${field}`,
        method: 'PATCH',
        query: { updateMask: Object.keys(config).join(',') },
        body: config,
      }),
    operation: (operation: string) => send<Operation>({ path: operation }),
  };
}

const allGroups: readonly string[] = ['-'];

/**
 * The collection groups to list in order to see `collections`. A strict emulator has the toolkit's
 * settings under every prefix, so it cannot include them in one list.
 */
export const groupsToList = (
  collections: readonly string[],
  prefix: string,
  isEmulator: boolean,
): readonly string[] => (isEmulator && prefix ? [...new Set(collections)] : allGroups);

/** A policy that needs repair does not count, because it skips existing documents. */
export const hasTtl = ({ ttlConfig }: FieldConfig): boolean =>
  ttlConfig !== undefined && ttlConfig.state !== 'NEEDS_REPAIR';
