import assert from 'node:assert/strict';
import { shards } from '../../shared/core/message.ts';
import type { Version } from '../../shared/core/ports.ts';
import { claimed, created } from '../../shared/delay/decide.ts';
import {
  type DelayLedger,
  type DelayRecord,
  type LedgerPageCursor,
  ledgerKeyOf,
} from '../../shared/delay/ledger.ts';
import { assertStored, type ContractHooks, downTests, type OpenStore } from './contract.ts';
import { recordTests, roundedMs, written } from './record-store.ts';

const dueAtMs = Date.UTC(2026, 6, 1);

/** A new ledger entry, as a delayed message would create it. */
function entryOf(id: string, changes: Partial<DelayRecord> = {}): DelayRecord {
  const entry = created({
    id,
    dueAtMs,
    target: 'final',
    key: 'k',
    queue: 'q',
    shard: 0,
    incarnation: 'i',
    opId: 'o',
    recurrence: null,
    packed: {
      message: { data: Buffer.from([0, 255, 128]), attributes: { a: 'b' }, orderingKey: 'o' },
    },
    seqRef: { stream: 's', epoch: 100, sequence: 7 },
    instr: { publishTimeMs: 1_767_225_600_123, messageId: '12', key: 'instruction' },
  });
  return { ...entry, ...changes };
}

const payload = { id: 'ab', bytes: 10_000_000, sha256: 'c'.repeat(64) };
const owed = [
  {
    target: 'final',
    key: 'k',
    seqRef: { stream: 's', epoch: 100, sequence: 7 },
    reason: 'cancelled',
  },
];
const entries: Readonly<Record<string, DelayRecord>> = {
  'with a message': entryOf('order/7'),
  'whose message has no data, attributes or key': entryOf('bare', {
    message: { data: Buffer.alloc(0), attributes: {} },
    seqRef: null,
  }),
  'with a payload': entryOf('large', { message: null, payload, recurrence: { everyMs: 60_000 } }),
  'with a cron schedule': entryOf('cron', {
    recurrence: { cron: '0 9 * * 1-5', timeZone: 'Europe/Berlin' },
    messageId: '9',
  }),
  'with queued tombstones and earlier instructions': entryOf('owing', {
    state: 'cancelled',
    owed,
    seen: ['first', 'second'],
    message: null,
  }),
  'with a lease': claimed(entryOf('running'), 'run', 60_000),
};

const attributes: Readonly<Record<string, string>> = {
  'dots, slashes and blanks in its name': 'a.b/c d',
  'a backtick in its name': '`a`',
  'a name that starts with two underscores': '__a',
  'the name publishTime': 'publishTime',
  'the name expireAt': 'expireAt',
  'a name of 256 bytes': 'n'.repeat(256),
};

/**
 * Registers a test for each guarantee of `DelayLedger`, including those of `RecordStore`.
 * @param open returns an empty ledger for each test, because lists and counts cover all entries
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * delayLedgerContract({ test }, async () => {
 *   await pool.query('truncate delays');
 *   return postgresDelayLedger(pool);
 * });
 */
export function delayLedgerContract(
  hooks: ContractHooks,
  open: OpenStore<DelayLedger>,
  openDown?: OpenStore<DelayLedger>,
): void {
  const { test } = hooks;
  recordTests<DelayRecord>(hooks, open, openDown, (runId, rev) =>
    entryOf('order/7', { runId, rev }),
  );

  for (const [what, record] of Object.entries(entries)) {
    test(`an entry ${what} is read back unchanged`, async () => {
      const ledger = await open();
      await put(ledger, record);
      assertStored((await ledger.get(ledgerKeyOf(record.id)))?.record, record);
    });
  }

  for (const [what, name] of Object.entries(attributes)) {
    test(`an attribute with ${what} is read back unchanged for empty, numeric and long values`, async () => {
      const ledger = await open();
      for (const value of ['', '1767225600000', 'ü'.repeat(512)]) {
        const record = entryOf(`of ${value.length}`, {
          message: { data: Buffer.alloc(1), attributes: { [name]: value, other: '' } },
        });
        await put(ledger, record);
        assertStored(
          (await ledger.look(ledgerKeyOf(record.id))).stored?.record.message,
          record.message,
        );
      }
    });
  }

  test('look returns the store’s time for existing and missing entries', async () => {
    const ledger = await open();
    await put(ledger, entryOf('before'));
    const before = await ledger.look(ledgerKeyOf('before'));
    const absent = await ledger.look(ledgerKeyOf('none'));
    await put(ledger, entryOf('after'));
    const after = await ledger.look(ledgerKeyOf('after'));
    assert.equal(absent.stored, undefined);
    assertStored(after.stored?.record, entryOf('after'));
    assert.equal(after.stored?.nowMs, after.nowMs);
    const instants = [
      before.stored?.writtenAtMs,
      before.nowMs,
      absent.nowMs,
      after.stored?.writtenAtMs,
      after.nowMs,
    ];
    instants.reduce((earlierMs = Number.NaN, laterMs = Number.NaN) => {
      assert.ok(
        earlierMs <= laterMs + roundedMs,
        `the store's clock went from ${earlierMs} to ${laterMs}`,
      );
      return laterMs;
    });
  });

  test('inState pages through the entries of a state, ordered by due time and then by key', async () => {
    const ledger = await open();
    const records = Array.from({ length: 40 }, (_, index) =>
      entryOf(`id-${index}`, { dueAtMs: dueAtMs + (index % 4), shard: index % shards }),
    );
    for (const record of records) await put(ledger, record);
    await put(ledger, entryOf('cancelled', { state: 'cancelled', dueAtMs: dueAtMs - 1 }));
    await put(ledger, claimed(entryOf('releasing', { dueAtMs: dueAtMs - 2 }), 'run', 60_000));
    const expected = records
      .map((record): LedgerPageCursor => ({ dueAtMs: record.dueAtMs, key: ledgerKeyOf(record.id) }))
      .sort((a, b) => a.dueAtMs - b.dueAtMs || (a.key < b.key ? -1 : 1));
    for (let from = 0; from <= expected.length; from += 7)
      assert.deepEqual(await pageOf(ledger, expected[from - 1]), expected.slice(from, from + 7));
    assert.deepEqual(await pageOf(ledger, expected.at(-1)), []);
    assert.deepEqual(
      (await ledger.inState('cancelled', 7)).map(({ stored }) => stored.record.id),
      ['cancelled'],
    );
    assert.deepEqual(await ledger.inState('fired', 7), []);
  });

  test('inState returns the same record, version and write time as get', async () => {
    const ledger = await open();
    const version = await put(ledger, entryOf('one'));
    const [listed] = await ledger.inState('pending', 10);
    const stored = await ledger.get(ledgerKeyOf('one'));
    assert.equal(listed?.key, ledgerKeyOf('one'));
    assert.equal(listed.stored.version, version);
    assertStored(listed.stored.record, entryOf('one'));
    assert.ok(
      Math.abs(listed.stored.writtenAtMs - (stored?.writtenAtMs ?? 0)) <= roundedMs,
      'its list dates an entry otherwise',
    );
  });

  test('count filters entries by state, and optionally by an exclusive upper bound on the due time', async () => {
    const ledger = await open();
    for (const [index, id] of ['a', 'b', 'c'].entries())
      await put(ledger, entryOf(id, { dueAtMs: dueAtMs + index }));
    await put(ledger, entryOf('d', { state: 'cancelled' }));
    const counts = [ledger.count('pending'), ledger.count('cancelled'), ledger.count('fired')];
    assert.deepEqual(await Promise.all(counts), [3, 1, 0]);
    const before = [0, 1, 2, 3].map((ms) => ledger.count('pending', dueAtMs + ms));
    assert.deepEqual(await Promise.all(before), [0, 1, 2, 3]);
  });

  downTests(hooks, openDown, {
    look: (ledger) => ledger.look(ledgerKeyOf('any')),
    inState: (ledger) => ledger.inState('pending', 10),
    count: (ledger) => ledger.count('pending'),
  });
}

const put = async (ledger: DelayLedger, record: DelayRecord): Promise<Version> =>
  written(await ledger.put(ledgerKeyOf(record.id), record, 'absent', 'forever'));

const pageOf = async (ledger: DelayLedger, after?: LedgerPageCursor): Promise<LedgerPageCursor[]> =>
  (await ledger.inState('pending', 7, after)).map(({ key, stored }) => ({
    dueAtMs: stored.record.dueAtMs,
    key,
  }));
