import { describe, expect, test } from 'vitest';
import { createVersioned } from '../../../src/documents/versioned.ts';
import { ack, deadLetter, nack, type VerdictHandler } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { attributeKey } from '../../../src/shared/dedup/keys/keys.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryVersionedDocuments } from '../../../src/testing/memory-documents.ts';
import { silentStore } from '../../support/fakes/faulty-store.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { transactionalDedup } from '../../support/setups/transactional-dedup.ts';
import { manualSystem, settled } from '../../support/time/manual-system.ts';

const numbered = (attributes: Record<string, string> = {}) =>
  testMessage({
    attributes: {
      'ptk-key': 'k',
      'ptk-stream': 's',
      'ptk-seq': '7',
      'ptk-epoch': '1',
      ...attributes,
    },
  });
const tombstone = numbered({ 'ptk-tombstone': 'refused' });
const refusing = counting(deadLetter('refused', 'no'));

describe('a tombstone is forwarded for a dead letter', () => {
  test.each<[string, Partial<DedupParts>, string]>([
    ['that the handler refused', {}, 'refused'],
    [
      'that the handler refused while the store was down',
      { store: silentStore<DedupRecord>(), onOutage: 'open' },
      'refused',
    ],
    ['that the handler refused in shadow mode', { shadow: true }, 'refused'],
    ['without its key', { keyOf: attributeKey('order') }, 'malformed'],
    [
      'that ran despite a missing key',
      { keyOf: attributeKey('order'), onMissingKey: 'run' },
      'refused',
    ],
    ['whose key is empty', { keyOf: () => '' }, 'malformed'],
  ])('%s', async (_, parts, reason) => {
    const { system, worker } = dedupWorkers();
    const passed: object[] = [];
    const deliver = worker({
      ...parts,
      tombstones: async ({ attributes }) => void passed.push(attributes),
    })(refusing);
    expect(await settled(system, deliver(numbered(), context()))).toMatchObject({
      kind: 'deadLetter',
      reason,
    });
    expect(passed).toMatchObject([
      {
        'ptk-tombstone': reason,
        'ptk-stream': 's',
        'ptk-seq': '7',
        'ptk-epoch': '1',
        'ptk-key': 'k',
      },
    ]);
  });

  test('unless its sequence number is missing or invalid', async () => {
    const { worker } = dedupWorkers();
    const passed: object[] = [];
    const deliver = worker({ tombstones: async (left) => void passed.push(left) })(refusing);
    for (const message of [numbered({ 'ptk-seq': '07' }), testMessage()])
      expect(await deliver(message, context())).toMatchObject({ kind: 'deadLetter' });
    expect(passed).toEqual([]);
  });

  test('and the message is nacked if forwarding fails', async () => {
    const { worker } = dedupWorkers();
    const down = () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'the topic is away'));
    expect(await worker({ tombstones: down })(refusing)(numbered(), context())).toEqual(
      nack('failed'),
    );
  });
});

describe('a tombstone', () => {
  test('is forwarded unchanged, without running the handler or claiming a key', async () => {
    const { worker, record } = dedupWorkers();
    const handler = counting();
    const passed: object[] = [];
    const deliver = worker({ tombstones: async ({ attributes }) => void passed.push(attributes) })(
      handler,
    );
    expect(await deliver(tombstone, context())).toEqual(ack('tombstone'));
    expect([handler.runs, await record('k')]).toEqual([0, undefined]);
    expect(passed).toMatchObject([tombstone.attributes]);
  });

  const system = manualSystem();
  const parts = { consumer: 'c', system, log: silentLog };
  const unasked = () => Promise.reject(new Error('nothing is to be read'));
  test.each<[string, (handler: ReturnType<typeof counting>) => VerdictHandler]>([
    ['dedup', (handler) => dedupWorkers().worker()(handler)],
    [
      'a transactional handler',
      (handler) =>
        transactionalDedup({
          ...parts,
          records: { get: unasked, put: unasked },
          batchTransactions: { transact: unasked },
        })(handler),
    ],
    [
      'a versioned document',
      (handler) =>
        createVersioned<object>({
          ...parts,
          documents: memoryVersionedDocuments(),
          documentOf: () => 'a',
        })(() => handler() as Promise<object>),
    ],
  ])('is acked by %s where no layer follows', async (_, handle) => {
    const handler = counting({});
    expect(await handle(handler)(tombstone, context())).toEqual(ack('tombstone'));
    expect(handler.runs).toBe(0);
  });
});
