import { beforeAll, expect, test } from 'vitest';
import { firestoreFifoStore } from '../../src/shared/firestore/fifo.ts';
import { firestoreStreamStore } from '../../src/shared/firestore/streams.ts';
import { breakStreams } from '../support/broken-streams.ts';
import { collected } from '../support/collected.ts';
import { consoleWorlds } from '../support/emulator-console.ts';
import { fill, pages } from '../support/full-console.ts';

const { open, time, emulator } = await consoleWorlds();
const { firestore, projectId, sources } = open();
const db = firestore();
beforeAll(() => fill(db, { streams: 95, parked: 100, delayed: 120 }, time.nowMs()));

const finds: Record<string, () => Promise<unknown>> = {
  'a relay that looks for streams': () =>
    collected(firestoreStreamStore(db, time).dueStreams(time.nowMs())),
  'a sweep': () => collected(firestoreFifoStore(db, time).due('billing', time.nowMs())),
  ...Object.fromEntries(
    Object.entries(pages).map(([name, page]) => [`the page ${name}`, () => page(sources)]),
  ),
};

/**
 * These pages only count, or look up one document. Their first query breaks before its response.
 */
const hasNoList = /^the page (Message|Delayed, bars)/;

/**
 * Google's client goes on behind the last document that it was told. Where a query is in order by a
 * field that it does not read, it throws an error instead that no caller can catch, and the process
 * ends.
 */
test.each(Object.entries(finds))(
  '%s finds the same though a query breaks half way',
  async (name, find) => {
    const whole = await find();
    const rpc = name.endsWith('bars') ? 'Firestore.RunAggregationQuery' : 'Firestore.RunQuery';
    const stop = breakStreams(emulator.faults, { projectId, rpc }, ({ call, sent }) =>
      hasNoList.test(name) ? call === 0 : sent === 1,
    );
    const found = await find().finally(stop);
    expect({ ...Object(found), reads: 0 }).toEqual({ ...Object(whole), reads: 0 });
    expect(stop()).toBeGreaterThan(0);
  },
);
