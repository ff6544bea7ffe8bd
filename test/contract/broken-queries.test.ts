import { beforeAll, expect, test } from 'vitest';
import { firestoreFifoStore } from '../../src/shared/firestore/fifo.ts';
import { firestoreStreamStore } from '../../src/shared/firestore/streams.ts';
import { collected } from '../support/collected.ts';
import { consoleWorlds } from '../support/emulator-console.ts';
import { fill, pages } from '../support/full-console.ts';

const { open, time, emulator } = await consoleWorlds();
const { db, sources } = open();
beforeAll(() => fill(db, { streams: 40, parked: 100, delayed: 120 }, time.nowMs()));

const finds: Record<string, () => Promise<unknown>> = {
  'a relay that looks for streams': () => collected(firestoreStreamStore(db, time).dueStreams(time.nowMs())),
  'a sweep': () => collected(firestoreFifoStore(db, time).due('billing', time.nowMs())),
  ...Object.fromEntries(Object.entries(pages).map(([name, page]) => [`the page ${name}`, () => page(sources)])),
};

/**
 * Google's client goes on behind the last document that it was told. Where a query is in order by a field that it does not read, it throws an error instead that
 * no caller can catch, and the process ends.
 */
test.each(Object.entries(finds))('%s finds the same though a query breaks half way', async (_, find) => {
  const whole = await find();
  emulator.faults.add({ kind: 'close-stream', rpc: 'Firestore.RunQuery', probability: 0.1 });
  try {
    expect({ ...Object(await find()), reads: 0 }).toEqual({ ...Object(whole), reads: 0 });
  } finally {
    emulator.faults.reset();
  }
});
