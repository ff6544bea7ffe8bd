import type * as grpc from '@grpc/grpc-js';
import { type CallParts, notFound, unaryMethods } from '../core/grpc.ts';
import type { Paging } from '../core/paging.ts';
import { type Mask, masked } from './answers.ts';
import type { Consistency } from './database.ts';
import type { Databases } from './databases.ts';
import {
  type ListDocumentsRequest,
  listCollectionIds,
  listDocuments,
  type PartitionRequest,
  partitionPoints,
} from './listing.ts';
import { checkDocument, checkId, databaseOf } from './paths.ts';
import { streaming } from './streaming.ts';
import { type CountReads, collectionIdOf } from './usage.ts';
import { referenceOf } from './values.ts';

/** @param counted receives the document reads of each call, as production bills them */
export function readMethods(
  databases: Databases,
  parts: CallParts,
  counted: CountReads,
): grpc.UntypedServiceImplementation {
  const unary = unaryMethods('Firestore', parts, {
    GetDocument(request: Consistency & { name: string; mask: Mask | null }) {
      const databaseName = databaseOf(request.name);
      checkDocument(databaseName, request.name);
      const answer = masked(request.mask);
      return databases.named(databaseName).readWith(request, ({ get }) => {
        const found = get(request.name);
        counted(collectionIdOf(request.name), 1);
        if (!found) throw notFound(`Document "${request.name}" not found.`);
        return answer(found);
      });
    },

    ListDocuments(request: Consistency & ListDocumentsRequest & { mask: Mask | null }) {
      const listed = databases.above(request.parent);
      checkId(request.collectionId, request.parent);
      const answer = masked(request.mask);
      return listed.readWith(request, (reader) => {
        const { items, nextPageToken } = listDocuments(reader, request);
        counted(request.collectionId, Math.max(items.length, 1));
        return {
          documents: items.map((item) =>
            typeof item === 'string' ? { name: item } : answer(item),
          ),
          nextPageToken,
        };
      });
    },

    ListCollectionIds(request: Consistency & Paging & { parent: string }) {
      const reader = databases.above(request.parent).read(request);
      const { items, nextPageToken } = listCollectionIds(reader, request);
      counted('', 1);
      return { collectionIds: items, nextPageToken };
    },

    PartitionQuery(request: PartitionRequest) {
      const reader = databases.above(request.parent).read({ readTime: request.readTime });
      const { items, nextPageToken } = partitionPoints(reader, request);
      counted('', 1);
      return {
        partitions: items.map((name) => ({ values: [referenceOf(name)], before: true })),
        nextPageToken,
      };
    },
  });
  return {
    ...unary,
    BatchGetDocuments: streaming(
      'Firestore.BatchGetDocuments',
      parts,
      (
        request: Consistency & { database: string; documents: string[]; mask: Mask | null },
        checkWanted,
      ) => {
        const queried = databases.named(request.database);
        const names = new Set(request.documents);
        for (const name of names) checkDocument(request.database, name);
        const answer = masked(request.mask);
        return queried.readWith(request, ({ get, begun, readTime }) => {
          checkWanted();
          const read = [...names].map((name) => ({ name, found: get(name) }));
          const answers: unknown[] = begun.length > 0 ? [{ transaction: begun }] : [];
          for (const { name, found } of read) {
            counted(collectionIdOf(name), 1);
            answers.push(found ? { found: answer(found), readTime } : { missing: name, readTime });
          }
          return answers;
        });
      },
    ),
  };
}
