import {
  alreadyExists,
  failedPrecondition,
  invalidArgument,
  readProtos,
  unimplemented,
} from '../core/grpc.ts';
import {
  defaults,
  fieldMessage,
  fieldNamed,
  find,
  groupOf,
  indexMessage,
  indexNamed,
} from './admin-resources.ts';
import { everyGroup, type IndexCatalog } from './index-catalog.ts';
import {
  type CompositeIndex,
  checkIndexes,
  type FieldOverride,
  type IndexDefinitions,
  type IndexField,
} from './index-definitions.ts';

type Index = Omit<CompositeIndex, 'collectionGroup'>;
type UpdateFieldRequest = {
  readonly field: {
    readonly name: string;
    readonly indexConfig: { readonly indexes: readonly Index[] } | null;
    readonly ttlConfig: object | null;
  } | null;
  readonly updateMask: { readonly paths: readonly string[] } | null;
};

const fieldParts = ['index_config', 'ttl_config'];

/** The admin API's write methods. Changes apply at once, so each returned operation is done. */
export function adminWrites(catalog: IndexCatalog) {
  let operations = 0;
  const finished = (database: string, typeName: string, result: object) => {
    const fullName = `google.firestore.admin.v1.${typeName}`;
    const type = readProtos('@google-cloud/firestore#admin').lookupType(fullName);
    const value = type.encode(type.fromObject(result)).finish();
    return {
      name: `${database}/operations/${++operations}`,
      done: true,
      response: { type_url: `type.googleapis.com/${fullName}`, value },
    };
  };

  return {
    CreateIndex({ parent, index }: { parent: string; index: Index | null }) {
      const { database, collectionGroup } = writable(groupOf(parent));
      if (!index) throw invalidArgument('index is missing');
      const fields = index.fields.map((field) => ({
        fieldPath: field.fieldPath,
        ...modeOf(field),
      }));
      const added = { collectionGroup, queryScope: index.queryScope, fields };
      validate({ indexes: [added] });
      const message = indexMessage(database, added);
      const { indexes } = catalog.listed(database, collectionGroup);
      if (indexes.some((other) => indexMessage(database, other).name === message.name))
        throw alreadyExists('index already exists');
      catalog.change(database, collectionGroup, { indexes: [...indexes, added] });
      return finished(database, 'Index', message);
    },

    DeleteIndex({ name }: { name: string }) {
      const { database, index, others } = writable(indexNamed(catalog, name));
      catalog.change(database, index.collectionGroup, { indexes: others });
      return {};
    },

    UpdateField({ field, updateMask }: UpdateFieldRequest) {
      if (!field) throw invalidArgument('field is missing');
      const { database, collectionGroup, fieldPath } = writable(fieldNamed(field.name));
      const paths = updateMask?.paths.length ? updateMask.paths : fieldParts;
      const unknown = paths.find((path) => !fieldParts.includes(path));
      if (unknown !== undefined)
        throw invalidArgument(
          `update_mask has "${unknown}"; it may have only ${fieldParts.join(' and ')}`,
        );
      const all = catalog.listed(database, collectionGroup).fieldOverrides;
      const before = find(all, collectionGroup, fieldPath);
      const others = all.filter((other) => other !== before);
      const indexes = paths.includes('index_config')
        ? field.indexConfig?.indexes.map(({ queryScope, fields }) => ({
            queryScope,
            ...modeOf(fields[0] ?? {}),
          }))
        : before?.indexes;
      const ttl = Boolean(paths.includes('ttl_config') ? field.ttlConfig : before?.ttl);
      const after: FieldOverride = { collectionGroup, fieldPath, ttl, ...(indexes && { indexes }) };
      validate({ fieldOverrides: [after] });
      if (ttl && others.some((other) => other.ttl))
        throw failedPrecondition(`${collectionGroup} already has a TTL policy on another field`);
      const fieldOverrides = ttl || indexes ? [...others, after] : others;
      catalog.change(database, collectionGroup, { fieldOverrides });
      return finished(database, 'Field', fieldMessage(database, after, fieldOverrides));
    },
  };
}

const modeOf = ({ order, arrayConfig, vectorConfig }: Omit<IndexField, 'fieldPath'>) => ({
  ...(order && { order }),
  ...(arrayConfig && { arrayConfig }),
  ...(vectorConfig && { vectorConfig }),
});

function writable<Target extends { readonly collectionGroup: string }>(target: Target): Target {
  if (target.collectionGroup === everyGroup)
    throw invalidArgument(
      `the collection group is "${everyGroup}"; a change needs a collection id`,
    );
  if (target.collectionGroup === defaults.collectionGroup)
    throw unimplemented("changes to a database's default indexes");
  return target;
}

function validate(definitions: IndexDefinitions): void {
  try {
    checkIndexes(definitions);
  } catch (error) {
    throw invalidArgument((error as Error).message);
  }
}
