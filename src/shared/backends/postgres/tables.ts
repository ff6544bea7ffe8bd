import { keyHashOf } from '../../core/message.ts';
import type { Revised } from '../../core/ports.ts';
import type { LongRun } from '../../dedup/long-runs.ts';
import { isGivenUp } from '../../dedup/record.ts';
import { redeliveryMs, retryingShards } from '../../dedup/retrying.ts';
import { isActive } from '../../delay/decide.ts';
import type { DelayRecord } from '../../delay/ledger.ts';
import type { ReleaseRecord } from '../../delay/release-record.ts';
import { type DeadLetterRecord, ownerIdOf } from '../../failures/dead-letters/store.ts';
import type { RetryRecord } from '../../failures/retries/store.ts';
import { type Cursor, heldByUnit } from '../../fifo/cursor.ts';
import type { ConsumerRecord } from '../../fifo/joining/consumers.ts';
import type { Parked } from '../../fifo/store.ts';
import type { Counter } from '../../outbox/decide.ts';
import type { StoredEntry } from '../store/rows.ts';
import type { ServiceRecord } from '../store/services.ts';
import { jsonOf, restored } from './finished-records.ts';
import { packedJsonOf, unpacked } from './packed-cursors.ts';
import type { Server } from './server.ts';
import { createTable, type TableShape } from './table.ts';

type StoredPayload = {
  readonly v: 1;
  readonly sha256: string;
  readonly message: { readonly data: Uint8Array };
};
export type HourlyCounts = { readonly v: 1; readonly hourAtMs: number; readonly counts: unknown };

/** A record written before the `retrying` field existed is classified by its failure. */
function retryingIn(
  record: LongRun,
): { readonly consumer?: string; readonly kind: string; readonly untilAtMs: number } | undefined {
  const { state, retrying, failure } = record;
  if (state === 'done' || retrying === null) return undefined;
  if (retrying)
    return {
      ...retrying,
      kind: retryingShards.failed.includes(retrying.shard) ? 'failed' : 'waiting',
    };
  return failure && !isGivenUp(record)
    ? { kind: 'failed', untilAtMs: failure.failedAtMs + redeliveryMs }
    : undefined;
}

export type Tables = ReturnType<typeof createTables>;

/**
 * The tables of `migrations.ts`, with how their indexed columns follow from a record (**wire**).
 */
export function createTables(server: Server) {
  const table = <R>(
    name: string,
    columns: TableShape<R>['columns'] = {},
    more: Omit<TableShape<R>, 'name' | 'columns'> = {},
  ) => createTable<R>(server, { name, columns, ...more });
  const hourly = (name: string) =>
    table<HourlyCounts>(name, { hour_at: ['time', ({ hourAtMs }) => hourAtMs] });
  return {
    dedup: table<LongRun>(
      'dedup',
      {
        failure: [
          'text',
          ({ state, failure }) =>
            state === 'failed' && failure ? `${failure.name} ${failure.code}` : null,
        ],
        renewed_at: [
          'time',
          ({ state, renewedAtMs }) => (['running', 'open'].includes(state) && renewedAtMs) || null,
        ],
        retrying_consumer: ['text', (record) => retryingIn(record)?.consumer ?? null],
        retrying_kind: ['text', (record) => retryingIn(record)?.kind ?? null],
        retrying_until: ['time', (record) => retryingIn(record)?.untilAtMs ?? null],
      },
      {
        isHeld: `t.record LIKE '%"state":"running"%'`,
        codec: { jsonOf, restored },
        roundsExpiry: true,
      },
    ),
    cursors: table<Cursor>(
      'cursors',
      {
        blocked_at: ['time', ({ blocked }) => blocked?.sinceMs ?? null],
      },
      {
        isHeld: `t.record NOT LIKE '%"runId":""%'`,
        codec: { jsonOf: packedJsonOf, restored: unpacked },
        lockedAs: (cursor) => heldByUnit(cursor, server.claims.leaseMs()),
      },
    ),
    parked: table<Parked>('parked', {
      consumer: ['text', ({ consumer }) => consumer],
      stream: ['text', ({ stream }) => stream],
      epoch: ['bigint', ({ epoch }) => epoch],
      seq: ['bigint', ({ seq }) => seq],
      due_at: ['time', ({ dueAtMs }) => dueAtMs],
    }),
    consumers: table<ConsumerRecord>('consumers'),
    streams: table<Counter>('streams', {}, { isLocked: true }),
    outbox: table<StoredEntry>('outbox', {
      state: ['text', ({ state }) => state],
      stream: ['text', ({ stream }) => stream],
      epoch: ['bigint', ({ epoch }) => epoch],
      seq: ['bigint', ({ seq }) => seq],
      key_hash: ['text', ({ key }) => keyHashOf(key)],
      due_at: [
        'time',
        ({ state, nextAttemptAtMs }) => (state === 'pending' ? (nextAttemptAtMs ?? 0) : null),
      ],
    }),
    relays: table<Revised>('relays'),
    delays: table<DelayRecord>(
      'delays',
      {
        state: ['text', ({ state }) => state],
        due_at: ['time', ({ dueAtMs }) => dueAtMs],
        target: ['text', (record) => (isActive(record) ? record.target : null)],
        key_hash: ['text', ({ key }) => keyHashOf(key)],
      },
      { isLocked: true },
    ),
    marks: table<{ readonly entryKey: string }>('task_marks'),
    releases: table<ReleaseRecord>('releases'),
    services: table<ServiceRecord>('services'),
    deadLetters: table<DeadLetterRecord>('dead_letters', {
      state: ['text', ({ state }) => state],
      consumer: ['text', ({ consumer }) => consumer],
      subscription: ['text', ({ subscription }) => subscription],
      key: ['text', ({ key }) => key],
      stream: ['text', ({ stream }) => stream],
      reason: ['text', ({ reason }) => reason],
      error_name: ['text', ({ failure }) => failure?.name ?? null],
      error_code: ['text', ({ failure }) => failure?.code ?? null],
      batch: ['text', ({ batch }) => batch || null],
      owner: ['text', ownerIdOf],
      due_at: ['time', ({ state, dueAtMs }) => (state === 'retrying' ? dueAtMs : null)],
    }),
    retries: table<RetryRecord>('retries', {
      owner: ['text', ownerIdOf],
      due_at: ['time', ({ dueAtMs }) => dueAtMs],
      queue: ['text', ({ queue }) => queue || null],
      position: ['bigint', ({ position }) => position],
    }),
    payloads: table<StoredPayload>('payloads'),
    lateness: hourly('lateness'),
    duplicates: hourly('duplicates'),
  };
}
