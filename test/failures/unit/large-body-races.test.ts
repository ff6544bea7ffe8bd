import { expect, test } from 'vitest';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import {
  decideBodyChange,
  dropping,
} from '../../../src/shared/failures/dead-letters/decide-body.ts';
import type { StoredMessage } from '../../../src/shared/failures/dead-letters/store.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const day = 86_400_000;
const message = { data: Buffer.alloc(70_000, 7), attributes: { 'ptk-key': 'a' } };

/** A service whose handler fails at first as given, and then succeeds. */
function setUp(failure: unknown) {
  const service = virtualService({ redeliverMs: 5_000 });
  const sizes: number[] = [];
  const worker = async () => {
    const process = service.start();
    const handle = ({ data }: { data: Uint8Array }) =>
      sizes.push(data.length) > 1 ? undefined : failure;
    await service.settled(process.ptk.subscribe('scans', handle));
    return process;
  };
  const stored = (name: string) => service.documents.collections.get(`ptk-${name}`)?.size ?? 0;
  const counts = () => ({
    retries: stored('retries'),
    letters: stored('dead-letters'),
    bodies: stored('payloads'),
  });
  const { advance, documents, redeliver, pause, unacked } = service;
  return {
    advance,
    documents,
    redeliver,
    pause,
    unacked,
    worker,
    sizes,
    counts,
    publish: () => service.deliver('scans', [message]),
  };
}

test.each([
  ['its body', /ptk-payloads/, deadLetter('no'), { retries: 0, letters: 0, bodies: 0 }],
  ['a dead letter', /ptk-dead-letters/, deadLetter('no'), { retries: 0, letters: 1, bodies: 1 }],
  ['a retry', /ptk-retries/, retry({ delayMs: 1_000 }), { retries: 1, letters: 0, bodies: 1 }],
])(
  'after a crash at the write of %s, a body lives as long as a record',
  async (_, written, failure, left) => {
    const { worker, publish, advance, documents, counts } = setUp(failure);
    const process = await worker();
    process.afterCall = (what) => {
      process.isDead ||= /^the (create|write)/.test(what) && written.test(what);
      return process.isDead && new Promise(() => {});
    };
    await publish();
    await advance(400 * day);
    expect(counts().bodies).toBe(1);
    documents.deleteExpired();
    expect(counts()).toEqual(left);
  },
);

test('a duplicate of a waiting message leaves one body, with which the retry runs', async () => {
  const { worker, publish, advance, redeliver, counts, sizes, pause } = setUp(
    retry({ delayMs: 60_000 }),
  );
  const first = await worker();
  first.afterCall = (what) => {
    if (!/^the write of .*ptk-retries/.test(what)) return undefined;
    first.afterCall = () => undefined;
    redeliver();
    return pause(1_000);
  };
  await publish();
  await advance(30_000);
  expect(counts()).toEqual({ retries: 1, letters: 0, bodies: 1 });
  await advance(60_000);
  expect([sizes, counts()]).toEqual([[70_000, 70_000], { retries: 0, letters: 0, bodies: 0 }]);
});

test('a worker that claims a retry, and wakes up after another has finished it, stores no dead letter', async () => {
  const { worker, publish, advance, counts, sizes } = setUp(retry({ delayMs: 5_000 }));
  const slow = await worker();
  await publish();
  await advance(1_000);
  // A process is frozen as a whole: no timeout fires meanwhile.
  const thaw = Promise.withResolvers<void>();
  slow.afterCall = (what) => {
    if (!/^the write of .*ptk-retries/.test(what)) return undefined;
    slow.afterCall = () => undefined;
    slow.isDead = true;
    return thaw.promise;
  };
  await advance(5_000);
  await worker();
  await advance(600_000);
  expect(sizes).toHaveLength(2);
  slow.isDead = false;
  thaw.resolve();
  await advance(60_000);
  expect(counts()).toEqual({ retries: 0, letters: 0, bodies: 0 });
});

test('a retry that is finished before its writer learns of the write is not stored again without its body', async () => {
  const { worker, publish, advance, counts, sizes, pause, unacked } = setUp(
    retry({ delayMs: 100 }),
  );
  await worker();
  const writer = await worker();
  writer.afterCall = async (what) => {
    if (!/^the write of .*ptk-retries/.test(what)) return;
    writer.afterCall = () => undefined;
    await pause(1_500);
    expect(sizes).toHaveLength(2);
    throw Object.assign(new Error('14 UNAVAILABLE'), { code: 14 });
  };
  await publish();
  await advance(600_000);
  expect([sizes.length, unacked(), counts()]).toEqual([
    2,
    0,
    { retries: 0, letters: 0, bodies: 0 },
  ]);
});

test('a body under a shared id is never deleted with its retry, so it keeps an expiry', () => {
  const message = { payload: { id: 'retry-1f', bytes: 70_000, sha256: '' } } as StoredMessage;
  expect(dropping(message)).toEqual({});
  expect(decideBodyChange({ message, dueAtMs: 3 * day }, 'v1', 'forever', day)).toMatchObject({
    keepMs: 99 * day,
  });
});
