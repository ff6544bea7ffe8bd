import type { StoredDocument } from './values.ts';

/** A filter that requires a field to equal a string. */
export type TextEquality = { readonly field: string; readonly text: string };

/**
 * Indexes a collection's documents by the string values of their fields. A field is indexed when a
 * query first filters on it.
 */
export type TextIndex = ReturnType<typeof createTextIndex>;

/** The documents that hold each text in one field, by name. */
type Texts = Map<string, Map<string, StoredDocument>>;

/** Smaller collections are scanned, which is as fast as an index lookup. */
const minDocumentsForIndex = 100;

export function createTextIndex(documents: ReadonlyMap<string, StoredDocument>) {
  const fields = new Map<string, Texts>();
  const none: ReadonlyMap<string, StoredDocument> = new Map();

  const put = (texts: Texts, field: string, document: StoredDocument) => {
    const text = textAt(document, field);
    if (text === undefined) return;
    const holders = texts.getOrInsertComputed(text, () => new Map());
    holders.set(document.name, document);
  };
  const take = (texts: Texts, field: string, document: StoredDocument) => {
    const text = textAt(document, field);
    const holders = text === undefined ? undefined : texts.get(text);
    if (text === undefined || !holders) return;
    holders.delete(document.name);
    if (holders.size === 0) texts.delete(text);
  };
  const textsOf = (field: string) =>
    fields.getOrInsertComputed(field, () => {
      const texts: Texts = new Map();
      for (const document of documents.values()) put(texts, field, document);
      return texts;
    });

  return {
    /**
     * A small superset of the documents that satisfy the equalities; `undefined` if the caller must
     * scan the whole collection.
     */
    candidates(
      equalities: readonly TextEquality[],
    ): ReadonlyMap<string, StoredDocument> | undefined {
      if (equalities.length === 0 || documents.size < minDocumentsForIndex) return undefined;
      const found = equalities.map(({ field, text }) => textsOf(field).get(text) ?? none);
      return found.reduce((fewest, holders) => (holders.size < fewest.size ? holders : fewest));
    },
    replace(before: StoredDocument | undefined, after: StoredDocument | undefined): void {
      for (const [field, texts] of fields) {
        if (before) take(texts, field, before);
        if (after) put(texts, field, after);
      }
    },
  };
}

function textAt({ fields }: StoredDocument, field: string): string | undefined {
  const value = Object.hasOwn(fields, field) ? fields[field] : undefined;
  return value?.valueType === 'stringValue' ? value.stringValue : undefined;
}
