import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { redisDoneCache, redisRecordStore } from '../../../src/shared/backends/redis/records.ts';
import { ack, type Verdict } from '../../../src/shared/core/delivery.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { twoTierRecordStore } from '../../../src/shared/dedup/two-tier.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { newKeyPrefix } from '../../support/data/unique-names.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { gate } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const messages = searchSize({ usual: 6, search: 200 });
const copies = 50;
/** The number of messages whose copies race concurrently. */
const concurrentMessages = 5;

const databases = await firestoreDatabases();
const connect = () => createClient({ url: inject('redisUrl') }).connect();
let redis: Awaited<ReturnType<typeof connect>>;
beforeAll(async () => {
  redis = await connect();
});
afterAll(async () => {
  await redis.close();
});

const firestore = () =>
  firestoreRecordStore<DedupRecord>(databases.open().client(), system.clock, 'ptk-dedup');
const stores = {
  memory: () => memoryRecordStore<DedupRecord>(system.clock),
  redis: () => redisRecordStore<DedupRecord>(redis, newKeyPrefix()),
  firestore,
  'two tiers': () =>
    twoTierRecordStore({
      fast: redisDoneCache(redis, newKeyPrefix()),
      truth: firestore(),
      system,
      log: silentLog,
    }),
};

type Race = {
  runs: number;
  isDone: boolean;
  answered: number;
  ackedEarly: number;
  readonly allOthers: ReturnType<typeof gate>;
};

/** One worker per copy. Like separate processes, the workers share only the store. */
function workers(store: RecordStore<DedupRecord>, handle: (message: Message) => Promise<void>) {
  return Array.from({ length: copies }, () => {
    const deliver = createDedup({
      consumer: 'races',
      store,
      system,
      log: silentLog,
      options: { storeTimeoutMs: 60_000 },
    })(handle);
    return (message: Message) => deliver(message, { signal: new AbortController().signal });
  });
}

describe.each(Object.keys(stores) as (keyof typeof stores)[])('dedup on %s', (name) => {
  test(`${messages} messages, ${copies} copies of each at once: ${messages} runs, and no copy is acked before its message is done`, async () => {
    const races = new Map<string, Race>();
    const raceOf = ({ messageId }: Message): Race => {
      const race = races.get(messageId) ?? {
        runs: 0,
        isDone: false,
        answered: 0,
        ackedEarly: 0,
        allOthers: gate(),
      };
      races.set(messageId, race);
      return race;
    };
    const deliverers = workers(stores[name](), async (message) => {
      const race = raceOf(message);
      race.runs += 1;
      // Half of the handlers wait until every other copy of their message has been acked or nacked.
      // The rest finish while other copies are still trying to claim the key.
      if (Number(message.messageId) % 2 === 0) await race.allOthers.opened;
      race.isDone = true;
    });

    const raced = async (message: Message): Promise<Verdict[]> => {
      const race = raceOf(message);
      const deliveries = deliverers.map(async (deliver) => {
        const verdict = await deliver(message);
        if (verdict.kind === 'ack' && !race.isDone) race.ackedEarly += 1;
        race.answered += 1;
        if (race.answered === copies - 1) race.allOthers.open();
        return verdict;
      });
      return Promise.all(deliveries);
    };

    const waiting = Array.from({ length: messages }, (_, index) =>
      testMessage({ messageId: String(index) }),
    );
    const all = [...waiting];
    const kinds: Record<string, number> = {};
    const racer = async () => {
      for (let message = waiting.shift(); message; message = waiting.shift()) {
        for (const { kind, reason } of await raced(message))
          kinds[`${kind} ${reason}`] = (kinds[`${kind} ${reason}`] ?? 0) + 1;
      }
    };
    await Promise.all(Array.from({ length: concurrentMessages }, racer));

    expect([...races.values()].filter(({ runs }) => runs !== 1)).toEqual([]);
    expect([...races.values()].filter(({ ackedEarly }) => ackedEarly > 0)).toEqual([]);
    expect(kinds['ack processed']).toBe(messages);
    expect(kinds['nack inProgress']).toBeGreaterThanOrEqual((messages / 2) * (copies - 1));
    const [again] = deliverers;
    expect(await Promise.all(all.map((message) => again?.(message)))).toEqual(
      all.map(() => ack('duplicate')),
    );
    expect(races.size).toBe(messages);
  }, 180_000);
});
