/**
 * Calls every method of the Firestore store while the gRPC response streams break. An error that
 * would crash the process shows up as an unhandled error, which fails the test run.
 */

import { createRequire } from 'node:module';
import { PassThrough, type Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { Firestore } from '@google-cloud/firestore';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { startEmulator } from '../../../../src/emulator/server.ts';
import { runQuery } from '../../../../src/shared/backends/firestore/queries.ts';
import { firestoreSettings } from '../../../../src/shared/backends/firestore/settings.ts';
import { firestoreStore } from '../../../../src/shared/backends/firestore/store.ts';
import { writeDocuments } from '../../../support/data/full-console.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { searchSize } from '../../../support/runner/seed.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';
import { type BreakPoint, breakStreams } from '../support/broken-streams.ts';
import {
  type Calls,
  documents,
  nowMs,
  reads,
  transactions,
  watches,
  writes,
} from '../support/store-calls.ts';

const emulator = await startEmulator({ time: manualTime(nowMs), production: true });
afterAll(() => emulator.close());

async function open(client = '@google-cloud/firestore') {
  const projectId = newProjectId();
  const Client: typeof Firestore = createRequire(import.meta.url)(client).Firestore;
  const db = new Client(
    firestoreSettings({ projectId, host: emulator.firestore.address, ssl: false }),
  );
  onTestFinished(() => db.terminate());
  await writeDocuments(db, documents());
  const breakAt = (isBroken: (point: BreakPoint) => boolean) => {
    const stop = breakStreams(emulator.faults, { projectId }, isBroken);
    onTestFinished(() => void stop());
    return stop;
  };
  return { db, store: firestoreStore(db, { ...system.clock, nowMs: () => nowMs }), breakAt };
}

/**
 * Adds what the emulator cannot do to a query: a progress report before each document, and a break
 * after the last document, so that the client also resumes a query with a single result.
 */
function disturbQueries(db: Firestore) {
  const seen = { queries: 0, resumed: 0 };
  const request = Reflect.get(db, 'requestStream').bind(db);
  Reflect.set(db, 'requestStream', async (...call: [string, boolean, { readTime?: object }]) => {
    const responses: Readable = await request(...call);
    if (call[0] !== 'runQuery') return responses;
    const isResumed = call[2].readTime !== undefined;
    seen[isResumed ? 'resumed' : 'queries'] += 1;
    const disturbed = new PassThrough({ objectMode: true });
    const fail = (error: unknown) => setImmediate().then(() => disturbed.emit('error', error));
    let hasDocument = false;
    responses
      .on('data', (response) => {
        hasDocument ||= Boolean(response.document);
        disturbed.write({ readTime: response.readTime });
        disturbed.write(response);
      })
      .on('error', fail)
      .on('end', () =>
        hasDocument && !isResumed
          ? fail(Object.assign(new Error('reset'), { code: 14 }))
          : disturbed.end(),
      )
      .resume();
    return disturbed;
  });
  return seen;
}

const methodsOf = (port: object, prefix = ''): string[] =>
  Object.entries(port).flatMap(([name, member]) => {
    if (typeof member === 'function') return `${prefix}${name}`;
    return typeof member === 'object' ? methodsOf(member, `${prefix}${name}.`) : [];
  });

/**
 * Serializes a result without its versions and write times, which differ by microseconds between
 * two databases.
 */
const comparable = (result: unknown) =>
  JSON.stringify(result, (name, value) =>
    /^(version|preciseWrittenAtMs)$/.test(name) ? 0 : value,
  );

const settle = async (calls: Calls): Promise<Record<string, unknown>> =>
  Object.fromEntries(
    await Promise.all(
      Object.entries(calls).map(async ([name, call]) => [
        name,
        await Promise.resolve(call()).catch((error: unknown) => error),
      ]),
    ),
  );

/** The errors among the results, except those that report the injected stream failure. */
const otherErrorsIn = (results: Record<string, unknown>) =>
  Object.entries(results).filter(
    ([, result]) => result instanceof Error && !/fault: .* was closed/.test(result.message),
  );

test('store-calls.ts has a call of every method of the store and its inspection', async () => {
  const { store } = await open();
  const methods = methodsOf({
    ...store,
    inspect: { ...store.inspect, begin: store.inspect.begin() },
  });
  const called = [reads, writes, watches, transactions].flatMap((of) => Object.keys(of(store)));
  expect(called.sort()).toEqual(methods.sort());
});

const clients = ['@google-cloud/firestore', 'firestore-oldest'];

describe.each(searchSize({ usual: clients.slice(0, 1), search: clients }))(
  'the whole store with %s',
  (client) => {
    test('every read and write has the same result if its streams break after each document', async () => {
      const [healthy, broken] = await Promise.all([open(client), open(client)]);
      const [expected = {}, actual = {}] = [healthy, broken].map(({ store }) => ({
        ...reads(store),
        ...writes(store),
      }));
      const seen = disturbQueries(broken.db);
      const stop = broken.breakAt(({ sent }) => sent === 1);
      for (const [name, call] of Object.entries(actual)) {
        Object.assign(seen, { queries: 0, resumed: 0 });
        expect.soft(comparable(await call()), name).toEqual(comparable(await expected[name]?.()));
        if (seen.queries > 0)
          expect.soft(seen.resumed, `${name} needs documents in store-calls.ts`).toBeGreaterThan(0);
      }
      expect(stop()).toBeGreaterThan(100);
    });
  },
);

describe.each(clients)('with %s', (client) => {
  test('a query resumes by an unselected field that only its filter names', async () => {
    const { db, breakAt } = await open(client);
    const query = db
      .collection('ptk-outbox')
      .where('nextAttemptAt', '>', new Date(0))
      .select('message.attributes.ptk-key');
    const rows = async () =>
      (await runQuery(query)).docs.map((row) => [row.id, row.get('message')]);
    const expected = await rows();
    expect(expected).toContainEqual(['e0', { attributes: { 'ptk-key': 'k' } }]);
    breakAt(({ sent }) => sent === 1);
    expect(await rows()).toEqual(expected);
  });

  test('every watch reports the same value after its stream breaks midway', async () => {
    const { store, breakAt } = await open(client);
    const expected = await settle(watches(store));
    for (const [name, watch] of Object.entries(watches(store))) {
      const stop = breakAt(({ call, sent }) => call === 0 && sent === 2);
      expect([await watch(), stop()], name).toEqual([expected[name], 1]);
    }
  });

  test('every transaction ends or reports the fault if its first read breaks midway', async () => {
    const { store, breakAt } = await open(client);
    const reading = 8;
    const stop = breakAt(({ call, sent }) => call < reading && sent === 1);
    expect(otherErrorsIn(await settle(transactions(store)))).toEqual([]);
    expect(stop()).toBe(reading);
  });
});

// This test is slow because it waits for the client's back-offs, so it runs with only one of the
// Firestore clients.
test('every read and write succeeds or reports the fault if no stream responds', async () => {
  const { store, breakAt } = await open();
  breakAt(() => true);
  const results = await settle({ ...reads(store), ...writes(store) });
  expect(results['retries.due']).toMatchObject({ code: 'STORE_UNAVAILABLE' });
  expect(otherErrorsIn(results)).toEqual([]);
});
