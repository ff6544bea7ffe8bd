import type { FirestoreEmulator } from '../../../src/emulator/firestore/service.ts';
import type { Cloud } from '../provider/cloud.ts';
import type { Hooks } from '../provider/hooks.ts';
import { objectsOf, text, type Values } from '../provider/values.ts';

const modeOf = ({ order, array_config }: Values) =>
  order ? { order } : { arrayConfig: array_config };

/** The applied indexes and field settings, as a `firestore.indexes.json`. */
const definitionsIn = (cloud: Cloud) => ({
  indexes: cloud.all('google_firestore_index').map(({ values }) => ({
    collectionGroup: values.collection,
    queryScope: values.query_scope,
    fields: objectsOf(values.fields).map((field) => ({
      fieldPath: field.field_path,
      ...modeOf(field),
    })),
  })),
  fieldOverrides: cloud.all('google_firestore_field').map(({ values }) => {
    const [config] = objectsOf(values.index_config);
    return {
      collectionGroup: values.collection,
      fieldPath: values.field,
      ttl: objectsOf(values.ttl_config).length > 0,
      ...(config && {
        indexes: objectsOf(config.indexes).map((index) => ({
          queryScope: text(index.query_scope),
          ...modeOf(index),
        })),
      }),
    };
  }),
});

/**
 * Keeps the emulator at exactly the indexes and TTL policies that are applied, starting with none.
 * It does not tell databases apart.
 */
export function firestoreHooks(firestore: Pick<FirestoreEmulator, 'setIndexes'>): Hooks {
  firestore.setIndexes({});
  const serve = async (cloud: Cloud) => void firestore.setIndexes(definitionsIn(cloud));
  const hook = {
    create: (_: Values, cloud: Cloud) => serve(cloud),
    update: (_: Values, __: Values, cloud: Cloud) => serve(cloud),
    delete: (_: Values, cloud: Cloud) => serve(cloud),
  };
  return { google_firestore_index: hook, google_firestore_field: hook };
}
