import type { VersionedDocuments } from '../../../src/documents/versioned.ts';
import {
  type AnyDocument,
  versionedDocumentsContract,
} from '../../../src/testing/contracts/versioned-documents.ts';
import { memoryVersionedDocuments } from '../../../src/testing/memory-documents.ts';
import { type Broken, findsBrokenStores } from '../../support/fakes/broken-stores.ts';

type Documents = VersionedDocuments<AnyDocument>;

/** Breaks a store so that `versionOf` derives versions from a document's data and save count. */
const versioned =
  (versionOf: (data: AnyDocument, saves: number) => string) =>
  ({ load, save }: Documents): Partial<Documents> => {
    const saves = new Map<string, number>();
    const seen = async (id: string) => {
      const loaded = await load(id);
      return loaded && { ...loaded, version: versionOf(loaded.data, saves.get(id) ?? 0) };
    };
    return {
      load: seen,
      async save(id, data, expected) {
        const [loaded, known] = [await load(id), await seen(id)];
        const result = await save(
          id,
          data,
          known?.version === expected ? (loaded?.version ?? expected) : expected,
        );
        if (result === 'saved') saves.set(id, (saves.get(id) ?? 0) + 1);
        return result;
      },
    };
  };

const broken: Broken<Documents>[] = [
  [
    'a missing document is returned as empty',
    'load returns undefined for a missing document',
    ({ load }) => ({ load: async (id) => (await load(id)) ?? { data: {}, version: '0' } }),
  ],
  [
    'a field that is null is lost',
    'a saved document is loaded unchanged',
    ({ save }) => ({
      save: (id, data, expected) =>
        save(
          id,
          JSON.parse(JSON.stringify(data), (_, value) => value ?? undefined),
          expected,
        ),
    }),
  ],
  [
    'a save ignores the expected version',
    'a save that expects no document conflicts with an existing document and changes nothing',
    ({ load, save }) => ({
      save: async (id, data) => save(id, data, (await load(id))?.version ?? 'absent'),
    }),
  ],
  [
    'a save keeps the fields that it does not name',
    'a save with the version that was loaded replaces the whole document',
    ({ load, save }) => ({
      save: async (id, data, expected) =>
        save(id, { ...(await load(id))?.data, ...data }, expected),
    }),
  ],
  [
    'a version is a digest of the document',
    'a delayed save with a stale version conflicts, even if the document has its earlier content again',
    versioned((data) => JSON.stringify(data)),
  ],
  [
    'a save with a version creates a missing document',
    'a save that expects a version of a missing document conflicts and stores nothing',
    ({ load, save }) => ({
      save: async (id, data, expected) => save(id, data, (await load(id)) ? expected : 'absent'),
    }),
  ],
  [
    'versions are counted from 1 for each document',
    'a new document does not reuse the version of another document',
    versioned((_, saves) => String(saves)),
  ],
  [
    'one of two concurrent saves is lost',
    'exactly one of 20 concurrent saves with the same version succeeds',
    ({ load, save }) => ({
      async save(id, data, expected) {
        if (((await load(id))?.version ?? 'absent') !== expected) return 'conflict';
        while ((await save(id, data, (await load(id))?.version ?? 'absent')) === 'conflict');
        return 'saved';
      },
    }),
  ],
];

findsBrokenStores(versionedDocumentsContract, memoryVersionedDocuments<AnyDocument>, broken);
