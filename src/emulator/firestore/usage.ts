import { idOf, parentOf } from './paths.ts';
import { targetOf, type Write } from './writes.ts';

/** Operations on the documents of a collection group, as production bills them. */
export type DocumentUsage = {
  readonly reads: number;
  /** Document writes, including writes that change nothing. */
  readonly writes: number;
  /** Document deletes, including deletes of missing documents. */
  readonly deletes: number;
  /**
   * Writes and deletes in rejected commits, for example after a failed precondition. The other
   * counts exclude them.
   */
  readonly refused: number;
};

export type CountReads = (collectionId: string, documents: number) => void;
export type CountCommit = (writes: readonly Write[], outcome: 'applied' | 'refused') => void;

export const collectionIdOf = (document: string): string => idOf(parentOf(document));

const noUsage = () => ({ reads: 0, writes: 0, deletes: 0, refused: 0 });

export function createUsage() {
  const groups = new Map<string, Record<keyof DocumentUsage, number>>();
  const add = (collectionId: string, kind: keyof DocumentUsage, documents: number) => {
    groups.getOrInsertComputed(collectionId, noUsage)[kind] += documents;
  };
  const countReads: CountReads = (collectionId, documents) => add(collectionId, 'reads', documents);
  const countCommit: CountCommit = (writes, outcome) => {
    for (const write of writes) {
      if (write.operation === undefined || write.operation === 'verify') continue;
      const kind = write.operation === 'delete' ? 'deletes' : 'writes';
      add(collectionIdOf(targetOf(write)), outcome === 'refused' ? 'refused' : kind, 1);
    }
  };
  const usage = (): Record<string, DocumentUsage> =>
    Object.fromEntries([...groups].map(([id, group]) => [id, { ...group }]));
  return { countReads, countCommit, usage };
}
