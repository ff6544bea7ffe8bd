import { describe, expect, test } from 'vitest';
import { createVersioned } from '../../../src/documents/versioned.ts';
import type { Context } from '../../../src/shared/core/delivery.ts';
import { senderNameOf } from '../../../src/shared/dedup/senders.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryVersionedDocuments } from '../../../src/testing/memory-documents.ts';
import { context, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';

const sentBy = (sender: string, key = 'k>0') =>
  testMessage({ attributes: { 'ptk-key': key, ...(sender && { 'ptk-sender': sender }) } });

function setUp(layer: string) {
  const { system, worker } = dedupWorkers();
  const keys: unknown[] = [];
  const note = async ({ idempotencyKey }: Context) => ({ count: keys.push(idempotencyKey) });
  const versioned = createVersioned({
    consumer: 'c',
    documents: memoryVersionedDocuments(),
    documentOf: () => 'a',
    system,
    log: silentLog,
  });
  const handle =
    layer === 'createDedup'
      ? worker()((_, given) => note(given))
      : versioned((_, __, given) => note(given));
  return {
    system,
    keys,
    deliver: (sender: string, key?: string) => handle(sentBy(sender, key), context()),
  };
}

describe.each(['createDedup', 'createVersioned'])('%s', (layer) => {
  test('handles a derived key once for each sender', async () => {
    const { deliver, keys } = setUp(layer);
    for (const sender of ['billing', 'stock', 'stock', 'billing']) await deliver(sender);
    expect(keys).toEqual(['k>0', 'stock/k>0']);
  });

  test('recognises the copy of a message that an earlier version sent without a sender', async () => {
    const { deliver, keys } = setUp(layer);
    for (const sender of ['', 'billing', '']) await deliver(sender);
    expect(keys).toEqual(['k>0']);
  });

  test('ignores a sender that was copied onto a message with a chosen key', async () => {
    const { deliver, keys } = setUp(layer);
    for (const sender of ['billing', 'stock']) await deliver(sender, 'chosen');
    expect(keys).toEqual(['chosen']);
  });
});

test('the second sender keeps its key after the dedup record of the first has expired', async () => {
  const { deliver, keys, system } = setUp('createDedup');
  for (const sender of ['billing', 'stock', 'stock'])
    await deliver(sender).then(() => system.time.advance(50_000));
  expect(keys).toEqual(['k>0', 'stock/k>0']);
});

test('subscriptions with one name in two projects are different senders', () => {
  const names = ['billing', 'stock'].map((project) =>
    senderNameOf('orders', { subscription: `projects/${project}/subscriptions/orders` }),
  );
  expect(names).toEqual(['orders@billing', 'orders@stock']);
});
