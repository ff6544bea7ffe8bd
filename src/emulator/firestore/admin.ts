import {
  addService,
  type CallParts,
  invalidArgument,
  type Registry,
  readProtos,
  serviceOf,
  unaryMethods,
} from '../core/grpc.ts';
import { listPage, type Paging } from '../core/paging.ts';
import {
  defaults,
  fieldMessage,
  fieldNamed,
  find,
  groupOf,
  indexMessage,
  indexNamed,
} from './admin-resources.ts';
import { adminWrites } from './admin-writes.ts';
import type { IndexCatalog } from './index-catalog.ts';
import type { FieldOverride } from './index-definitions.ts';
import { checkDatabase } from './paths.ts';

type ListRequest = Paging & { readonly parent: string; readonly filter: string };

/** Serves the indexes and field settings of Firestore's admin API. */
export function registerAdmin(server: Registry, parts: CallParts, catalog: IndexCatalog): void {
  const methods = {
    ...adminWrites(catalog),
    GetDatabase: ({ name }: { name: string }) => ({
      name: checkDatabase(name),
      type: 'FIRESTORE_NATIVE',
      concurrencyMode: 'PESSIMISTIC',
    }),
    ListIndexes(request: ListRequest) {
      if (request.filter !== '')
        throw invalidArgument('the embedded emulator lists indexes without a filter only');
      const { database, collectionGroup } = groupOf(request.parent);
      const indexes = catalog
        .listed(database, collectionGroup)
        .indexes.map((index) => indexMessage(database, index));
      return listPage('indexes', indexes, request);
    },
    GetIndex({ name }: { name: string }) {
      const { database, index } = indexNamed(catalog, name);
      return indexMessage(database, index);
    },
    ListFields(request: ListRequest) {
      const { database, collectionGroup, includes } = groupOf(request.parent);
      const overrides = catalog.listed(database, collectionGroup).fieldOverrides;
      const fields = [...overrides, defaults].filter(includes).filter(filterOf(request.filter));
      const messages = fields.map((field) => fieldMessage(database, field, overrides));
      return listPage('fields', messages, request);
    },
    GetField({ name }: { name: string }) {
      const { database, collectionGroup, fieldPath } = fieldNamed(name);
      const overrides = catalog.listed(database, collectionGroup).fieldOverrides;
      const own = find([...overrides, defaults], collectionGroup, fieldPath);
      return fieldMessage(database, own ?? { collectionGroup, fieldPath }, overrides);
    },
  };
  const service = serviceOf(
    readProtos('@google-cloud/firestore#admin'),
    'google.firestore.admin.v1.FirestoreAdmin',
  );
  addService(server, service, unaryMethods('FirestoreAdmin', parts, methods));
}

/** Production lists only the fields that have settings of their own. */
function filterOf(filter: string): (field: FieldOverride) => boolean {
  const terms = filter.split(' OR ').map((term): ((field: FieldOverride) => boolean) => {
    if (/^indexConfig\.usesAncestorConfig[:=]false$/.test(term.trim()))
      return ({ indexes }) => indexes !== undefined;
    if (term.trim() === 'ttlConfig:*') return ({ ttl }) => ttl === true;
    throw invalidArgument(
      `the filter is "${filter}"; it must be indexConfig.usesAncestorConfig:false, ttlConfig:*, or both with OR`,
    );
  });
  return (field) => terms.some((matches) => matches(field));
}
