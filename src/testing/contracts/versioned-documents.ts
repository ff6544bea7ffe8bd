import assert from 'node:assert/strict';
import type { VersionedDocuments } from '../../documents/versioned.ts';
import { system } from '../../shared/core/time.ts';
import { assertStored, type ContractHooks, downTests, type OpenStore } from './contract.ts';

/** A document with arbitrary fields, which the store does not interpret. */
export type AnyDocument = { readonly [field: string]: unknown };

/**
 * Registers a test for each guarantee of `VersionedDocuments`. The ids are new in each run, so the
 * store may hold other documents.
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * versionedDocumentsContract({ test }, () => postgresDocuments(pool, 'accounts'));
 */
export function versionedDocumentsContract(
  hooks: ContractHooks,
  open: OpenStore<VersionedDocuments<AnyDocument>>,
  openDown?: OpenStore<VersionedDocuments<AnyDocument>>,
): void {
  const { test } = hooks;
  const newId = () => `contract ${system.randomId()}`;
  /** A store that holds this document. */
  const holding = async (data: AnyDocument) => {
    const [documents, id] = [await open(), newId()];
    assert.equal(await documents.save(id, data, 'absent'), 'saved');
    const loaded = await documents.load(id);
    assert.ok(loaded, 'what was saved is not there');
    return { documents, id, ...loaded };
  };

  test('load returns undefined for a missing document', async () => {
    const documents = await open();
    assert.equal(await documents.load(newId()), undefined);
  });

  test('a saved document is loaded unchanged', async () => {
    const saved = {
      total: 10,
      lines: [{ sku: 'a.b', count: 2 }],
      'a.b': { 'c/d': null },
      text: 'grüße',
    };
    assertStored((await holding(saved)).data, saved);
  });

  test('a save that expects no document conflicts with an existing document and changes nothing', async () => {
    const { documents, id, version } = await holding({ total: 1 });
    assert.equal(await documents.save(id, { total: 2 }, 'absent'), 'conflict');
    assertStored(await documents.load(id), { data: { total: 1 }, version });
  });

  test('a save with the version that was loaded replaces the whole document', async () => {
    const processedEvents = { events: [], watermarkMs: 0 };
    const { documents, id, version } = await holding({
      total: 1,
      note: 'x',
      nested: { a: 1, b: 2 },
      processedEvents,
    });
    assert.equal(await documents.save(id, { total: 2, nested: { a: 1 } }, version), 'saved');
    const loaded = await documents.load(id);
    assertStored(loaded?.data, { total: 2, nested: { a: 1 } });
    assert.notEqual(loaded?.version, version);
  });

  test('a delayed save with a stale version conflicts, even if the document has its earlier content again', async () => {
    const { documents, id, version } = await holding({ total: 1 });
    for (const total of [2, 1])
      await documents.save(id, { total }, (await documents.load(id))?.version ?? 'absent');
    assert.equal(await documents.save(id, { total: 3 }, version), 'conflict');
    assertStored((await documents.load(id))?.data, { total: 1 });
  });

  test('a save that expects a version of a missing document conflicts and stores nothing', async () => {
    const { documents, version } = await holding({ total: 1 });
    const id = newId();
    assert.equal(await documents.save(id, { total: 2 }, version), 'conflict');
    assert.equal(await documents.load(id), undefined);
  });

  test('a new document does not reuse the version of another document', async () => {
    const { documents, version } = await holding({ total: 1 });
    const anew = newId();
    await documents.save(anew, { total: 1 }, 'absent');
    assert.equal(await documents.save(anew, { total: 2 }, version), 'conflict');
    assertStored((await documents.load(anew))?.data, { total: 1 });
  });

  test('exactly one of 20 concurrent saves with the same version succeeds', async () => {
    const { documents, id, version } = await holding({ total: 0 });
    const results = await Promise.all(
      Array.from({ length: 20 }, (_, index) => documents.save(id, { total: index + 1 }, version)),
    );
    assert.equal(results.filter((result) => result === 'saved').length, 1);
    assertStored((await documents.load(id))?.data, { total: results.indexOf('saved') + 1 });
  });

  downTests(hooks, openDown, {
    load: (documents) => documents.load(newId()),
    save: (documents) => documents.save(newId(), { total: 1 }, 'absent'),
  });
}
