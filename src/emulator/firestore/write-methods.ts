import { randomBytes } from 'node:crypto';
import type * as grpc from '@grpc/grpc-js';
import { type CallParts, invalidArgument, RpcError, unaryMethods } from '../core/grpc.ts';
import { type Mask, masked } from './answers.ts';
import type { Database, TransactionOptions } from './database.ts';
import type { Databases } from './databases.ts';
import { checkDocument, checkId, databaseOf } from './paths.ts';
import type { Fields } from './values.ts';
import { deletion, type Precondition, targetOf, type Write, type WriteResult } from './writes.ts';

type Sent = { readonly name: string; readonly fields: Fields };
type CreateRequest = {
  readonly parent: string;
  readonly collectionId: string;
  readonly documentId: string;
  readonly document: Sent | null;
  readonly mask: Mask | null;
};
type UpdateRequest = {
  readonly document: Sent | null;
  readonly updateMask: Mask | null;
  readonly mask: Mask | null;
  readonly currentDocument: Precondition | null;
};
type DeleteRequest = { readonly name: string; readonly currentDocument: Precondition | null };

export function writeMethods(
  databases: Databases,
  parts: CallParts,
): grpc.UntypedServiceImplementation {
  /** Commits one write, and returns the resulting document. */
  const writeOne = async (
    write: Sent & Pick<Write, 'updateMask' | 'currentDocument'>,
    mask: Mask | null,
  ) => {
    const { name, fields, updateMask, currentDocument } = write;
    const database = databaseOf(name);
    checkDocument(database, name);
    const answer = masked(mask);
    const { commitOne } = databases.named(database);
    const document = await commitOne({
      operation: 'update',
      update: { name, fields },
      updateMask,
      updateTransforms: [],
      currentDocument,
    });
    return document ? answer(document) : {};
  };

  return unaryMethods('Firestore', parts, {
    Commit: (request: { database: string; writes: Write[]; transaction: Buffer }) =>
      databases.named(request.database).commit(request.writes, request.transaction),

    async BatchWrite(request: { database: string; writes: Write[] }) {
      const database = databases.named(request.database);
      const names = request.writes.map(targetOf);
      const again =
        new Set(names).size < names.length &&
        names.find((name, index) => names.indexOf(name) < index);
      if (again)
        throw invalidArgument(`a document may be written only once in a BatchWrite: ${again}`);
      const answers = await Promise.all(request.writes.map((write) => writeAlone(database, write)));
      return {
        writeResults: answers.map(({ result }) => result),
        status: answers.map(({ code, message }) => ({ code, message })),
      };
    },

    CreateDocument({ parent, collectionId, documentId, document, mask }: CreateRequest) {
      databases.above(parent);
      checkId(collectionId, parent);
      if (document?.name)
        throw invalidArgument(
          `document.name is "${document.name}"; a new document is named by its document_id`,
        );
      const name = `${parent}/${collectionId}/${documentId || randomBytes(15).toString('base64url')}`;
      const currentDocument = { conditionType: 'exists', exists: false } as const;
      return writeOne(
        { name, fields: document?.fields ?? {}, updateMask: null, currentDocument },
        mask,
      );
    },

    UpdateDocument({ document, updateMask, mask, currentDocument }: UpdateRequest) {
      if (!document) throw invalidArgument('document is missing');
      return writeOne({ ...document, updateMask, currentDocument }, mask);
    },

    async DeleteDocument({ name, currentDocument }: DeleteRequest) {
      await databases.named(databaseOf(name)).commit([deletion(name, currentDocument)]);
      return {};
    },

    BeginTransaction: (request: { database: string; options: TransactionOptions | null }) => ({
      transaction: databases.named(request.database).begin(request.options),
    }),

    Rollback(request: { database: string; transaction: Buffer }) {
      if (request.transaction.length === 0) throw invalidArgument('a rollback needs a transaction');
      databases.named(request.database).rollback(request.transaction);
      return {};
    },
  });
}

type WrittenAlone = {
  readonly result: Partial<WriteResult>;
  readonly code: number;
  readonly message: string;
};

async function writeAlone(database: Database, write: Write): Promise<WrittenAlone> {
  try {
    const [result = {}] = (await database.commit([write])).writeResults;
    return { result, code: 0, message: '' };
  } catch (error) {
    if (error instanceof RpcError) return { result: {}, code: error.code, message: error.message };
    throw error;
  }
}
