import { type CallParts, notFound, unary } from '../core/grpc.ts';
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
export function readMethods(databases: Databases, parts: CallParts, counted: CountReads) {
  return {
    GetDocument: unary(
      'Firestore.GetDocument',
      parts,
      (request: Consistency & { name: string; mask: Mask | null }) => {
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
    ),

    ListDocuments: unary(
      'Firestore.ListDocuments',
      parts,
      (request: Consistency & ListDocumentsRequest & { mask: Mask | null }) => {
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
    ),

    ListCollectionIds: unary(
      'Firestore.ListCollectionIds',
      parts,
      (request: Consistency & { parent: string; pageSize: number; pageToken: string }) => {
        const { items, nextPageToken } = listCollectionIds(
          databases.above(request.parent).read(request),
          request,
        );
        counted('', 1);
        return { collectionIds: items, nextPageToken };
      },
    ),

    PartitionQuery: unary('Firestore.PartitionQuery', parts, (request: PartitionRequest) => {
      const { items, nextPageToken } = partitionPoints(
        databases.above(request.parent).read({ readTime: request.readTime }),
        request,
      );
      counted('', 1);
      return {
        partitions: items.map((name) => ({ values: [referenceOf(name)], before: true })),
        nextPageToken,
      };
    }),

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
