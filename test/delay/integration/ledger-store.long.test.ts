import { describe, expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { firestoreDelayLedger } from '../../../src/shared/backends/firestore/delays.ts';
import { keyHashOf, shardOf } from '../../../src/shared/core/message.ts';
import { created, fired, recurring } from '../../../src/shared/delay/decide.ts';
import {
  type DelayLedger,
  type DelayRecord,
  endedKeepMs,
  ledgerKeyOf,
} from '../../../src/shared/delay/ledger.ts';
import { delayLedgerContract } from '../../../src/testing/contracts/delay-ledger.ts';
import { memoryDelayLedger } from '../../../src/testing/memory-delays.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { secondFirestore } from '../../support/databases/second-firestore.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const second = secondFirestore(databases, databases.open().projectId);
let opened = 0;
const dueAtMs = Date.UTC(2026, 6, 1);

/** A ledger entry as a newly scheduled message creates it. */
function entry(id: string, changes: Partial<DelayRecord> = {}): DelayRecord {
  const wanted = {
    id,
    dueAtMs,
    target: 'final',
    key: 'k',
    queue: 'q',
    shard: shardOf(id),
    incarnation: 'i',
    opId: 'o',
    packed: {
      message: { data: Buffer.from([0, 255, 128]), attributes: { a: 'b' }, orderingKey: 'o' },
    },
    seqRef: { stream: 's', epoch: 100, sequence: 7 },
    instr: { publishTimeMs: 1_767_225_600_123, messageId: '12', key: 'instruction' },
    recurrence: null,
  };
  return { ...created(wanted), ...changes };
}

async function put(ledger: DelayLedger, record: DelayRecord): Promise<string> {
  const written = await ledger.put(ledgerKeyOf(record.id), record, 'absent', 'forever');
  return 'version' in written ? written.version : expect.fail('the key was taken');
}

describe.each<[string, () => DelayLedger]>([
  ['memory', () => memoryDelayLedger(system.clock)],
  // Firestore with the usual client is already tested by `storeContract`.
  ...searchSize<[string, () => DelayLedger][]>({
    usual: [],
    search: [
      [
        'Firestore, by a second copy of its client',
        () => firestoreDelayLedger(second.db, system.clock, `second-${++opened}-`),
      ],
    ],
  }),
])('DelayLedger in %s', (_, open) => delayLedgerContract({ test }, open));

describe('ptk-delays in Firestore', () => {
  test('matches the documented storage format', async () => {
    const db = databases.open().client();
    await put(
      firestoreDelayLedger(db, system.clock, 'x-'),
      entry('order/7', { recurrence: { everyMs: 60_000 } }),
    );
    const [document] = (await db.collection('x-ptk-delays').get()).docs;
    expect(document?.id).toBe(ledgerKeyOf('order/7'));
    const { dueAt, armedAt, instr, message, ...fields } = document?.data() ?? {};
    expect([dueAt, armedAt, instr.publishTime].map((instant) => instant.toMillis())).toEqual([
      dueAtMs,
      1_767_225_600_123,
      1_767_225_600_123,
    ]);
    expect(instr).toMatchObject({ messageId: '12', key: 'instruction' });
    expect(message).toEqual({
      data: Buffer.from([0, 255, 128]),
      attributes: { a: 'b' },
      orderingKey: 'o',
    });
    expect(fields).toEqual({
      v: 1,
      id: 'order/7',
      state: 'pending',
      generation: 1,
      incarnation: 'i',
      target: 'final',
      key: 'k',
      queue: 'q',
      opId: 'o',
      seqRef: { stream: 's', epoch: 100, sequence: 7 },
      seen: [],
      owed: [],
      payload: null,
      recurrence: { everyMs: 60_000 },
      rev: 1,
      runId: '',
      leaseMs: 0,
      shard: shardOf('order/7'),
      messageId: null,
      keyHash: keyHashOf('k'),
    });
  });

  test('a finished entry gets an expiry, which is removed when the entry recurs', async () => {
    const time = manualTime(Date.now());
    const db = databases.open().client();
    const ledger = firestoreDelayLedger(db, time);
    const kept = async (id: string) =>
      (await db.doc(`ptk-delays/${ledgerKeyOf(id)}`).get()).get('expireAt') ?? 'for ever';
    const versions = new Map<string, string>();
    for (const id of ['once', 'again']) versions.set(id, await put(ledger, entry(id)));
    const write = async (record: DelayRecord, keepMs: number | 'forever') => {
      const written = await ledger.put(
        ledgerKeyOf(record.id),
        record,
        versions.get(record.id) ?? 'absent',
        keepMs,
      );
      versions.set(
        record.id,
        'version' in written ? written.version : expect.fail('the version is another'),
      );
    };
    for (const id of ['once', 'again']) await write(fired(entry(id), '5'), endedKeepMs);
    const goesAtMs = time.nowMs() + 40 * 86_400_000;
    for (const id of ['once', 'again']) expect((await kept(id)).toMillis()).toBe(goesAtMs);
    await write(recurring(entry('again', { rev: 2 }), '5', dueAtMs + 1), 'forever');
    expect(await kept('again')).toBe('for ever');
    expect((await ledger.get(ledgerKeyOf('again')))?.record).toMatchObject({
      state: 'pending',
      generation: 2,
      dueAtMs: dueAtMs + 1,
    });
    expect((await kept('once')).toMillis()).toBe(goesAtMs);
  });
});
