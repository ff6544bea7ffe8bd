import { type Failure, malformed, ToolkitError } from '../core/errors.ts';
import { type SourcedSequence, userAttributesOf } from '../core/forwarded-messages.ts';
import { hash, type OutgoingMessage } from '../core/message.ts';
import type { PayloadRef, RecordStore, Recurrence, Revised, Stored } from '../core/ports.ts';
import type { Packed } from './payloads.ts';

/** How long a fired or cancelled entry is kept: longer than any of its tasks can live. */
export const endedKeepMs = 40 * 86_400_000;
export const entryRetentionMs = ({ state }: Pick<DelayRecord, 'state'>): number | 'forever' =>
  state === 'fired' || state === 'cancelled' ? endedKeepMs : 'forever';

/** The message or call that scheduled an entry. The later instruction wins, by server time. */
export type Instruction = {
  readonly publishTimeMs: number;
  /** Empty if an API call scheduled the entry. */
  readonly messageId: string;
  /** For a message: derived from its key, due time and delay count. */
  readonly key: string;
  /** A digest of the message content. A stored entry may lack it, and then matches any content. */
  readonly content?: string;
  /** For a call: the delay that it asked for in ms, or its due time. A stored entry may lack it. */
  readonly delay?: number;
};

export type Publication = Pick<Instruction, 'publishTimeMs' | 'messageId'>;

/** When the copies of a message or a cancellation that have arrived were published (**wire**). */
export interface Copies {
  readonly id: string;
  readonly first: Publication;
  /** Set for a cancellation. */
  readonly last?: Publication;
}

/** A sequence number that needs a tombstone because its message was replaced or cancelled. */
export type PendingTombstone = {
  readonly target: string;
  readonly key: string;
  readonly seqRef: SourcedSequence;
  readonly reason: string;
  /**
   * The message's own attributes, for its tombstone. Absent if it has none or was stored as a
   * payload. Any stored entry may lack them.
   */
  readonly attributes?: readonly { readonly name: string; readonly value: string }[];
};

export const attributesOf = ({ attributes = [] }: PendingTombstone) =>
  Object.fromEntries(attributes.map(({ name, value }) => [name, value]));

/** The tombstone for a message that will not be published; none if it has no sequence number. */
export function tombstonesOf(
  { target, key, seqRef }: Pick<DelayRecord, 'target' | 'key' | 'seqRef'>,
  reason: string,
  message: OutgoingMessage | null,
): PendingTombstone[] {
  if (!seqRef) return [];
  // As a list: not every attribute name is a valid field name.
  const attributes = Object.entries(userAttributesOf(message?.attributes ?? {})).map(
    ([name, value]) => ({ name, value }),
  );
  return [{ target, key, seqRef, reason, ...(attributes.length > 0 && { attributes }) }];
}

/**
 * A delay ledger entry (**wire**): the message delayed under an id. The state changes from
 * `pending` to `releasing` before anything is published, and never changes back within a
 * generation, so a confirmed cancellation always holds.
 */
export type DelayRecord = Revised & {
  readonly v: 1;
  readonly id: string;
  readonly state: 'pending' | 'releasing' | 'fired' | 'cancelled';
  /** The key of a message that `erase` has cancelled, which a replayed `send` must not store again. */
  readonly erasedKey?: string;
  /** Incremented with each new due time. A task releases only its own generation. */
  readonly generation: number;
  /** A random id that distinguishes this entry from a deleted entry with the same delay id. */
  readonly incarnation: string;
  readonly dueAtMs: number;
  /** The time from which the hops to the due time are counted. */
  readonly armedAtMs: number;
  readonly target: string;
  /** The key of the message; an occurrence of a recurrence adds its due time. */
  readonly key: string;
  /** Either `message` or `payload` is set until the entry has fired or is cancelled. */
  readonly message: OutgoingMessage | null;
  readonly payload: PayloadRef | null;
  readonly seqRef: SourcedSequence | null;
  readonly instr: Instruction;
  /**
   * Up to sixteen earlier instructions: the content digest of each message, or the key of each
   * call.
   */
  readonly seen: readonly string[];
  /** Up to eight cancellations and earlier messages; see `decide-repeats.ts`. */
  readonly copies?: readonly Copies[];
  readonly opId: string;
  /** The lease of `runId`; if no run holds a `releasing` entry, its back-off. */
  readonly leaseMs: number;
  /** Full name of the queue that holds the task, or a result of `noQueueOf`. */
  readonly queue: string;
  readonly shard: number;
  readonly recurrence: Recurrence | null;
  readonly owed: readonly PendingTombstone[];
  /** The id of the most recently published message; empty if it became a dead letter. */
  readonly messageId: string | null;
  /**
   * Why the last attempt to release it failed. Read it with `releaseFailureIn`: a stored entry
   * may lack it, or keep that of an earlier release attempt.
   */
  readonly failure?: Failure | null;
};

const noQueue = '/locations/database/queues/ptk-tick';
/** The `queue` of an entry that gets no task (**wire**). */
export const noQueueOf = (projectId: string): string => `projects/${projectId}${noQueue}`;
export const hasTask = ({ queue }: Pick<DelayRecord, 'queue'>): boolean => !queue.endsWith(noQueue);

/** The failure of an entry whose release is being retried, as a member to spread. */
export const releaseFailureIn = ({
  state,
  failure,
}: Pick<DelayRecord, 'state' | 'failure'>): { readonly failure?: Failure } =>
  state === 'releasing' && failure ? { failure } : {};

const maxIdBytes = 1_024;

/**
 * The document id of an entry (**wire**).
 * @throws MALFORMED_MESSAGE if the id is empty, malformed or too long
 */
export function ledgerKeyOf(id: string): string {
  if (typeof id !== 'string' || id.trim() === '' || !id.isWellFormed())
    throw malformed('the delay id must be a non-empty, well-formed string');
  const bytes = Buffer.byteLength(id);
  if (bytes > maxIdBytes)
    throw malformed(`the delay id takes ${bytes} bytes; at most ${maxIdBytes} are allowed`);
  return hash(id);
}

/** @throws RECORD_UNREADABLE */
export function readable(stored: Stored<DelayRecord>): DelayRecord {
  const { record } = stored;
  if (record.v === 1 && Number.isSafeInteger(record.generation) && typeof record.state === 'string')
    return record;
  throw new ToolkitError(
    'RECORD_UNREADABLE',
    `the ledger entry of format ${String(record.v)} cannot be read; this version reads format 1`,
  );
}

/** The requested entry fields, and the values that are generated once per request. */
export type RequestedEntry = Pick<
  DelayRecord,
  'id' | 'dueAtMs' | 'target' | 'key' | 'seqRef' | 'instr' | 'queue' | 'shard' | 'recurrence'
> & {
  readonly packed: Packed;
  /** For a recurrence: the requested time of the first occurrence. */
  readonly beginsAtMs?: number | undefined;
  readonly incarnation: string;
  readonly opId: string;
};

/** @throws RECORD_UNREADABLE */
export function packedOf({ message, payload }: DelayRecord): Packed {
  if (payload) return { payload };
  if (message) return { message };
  throw new ToolkitError('RECORD_UNREADABLE', 'the ledger entry holds no message');
}

export type DelayState = DelayRecord['state'];
/** Where a page of entries ended. */
export type LedgerPageCursor = { readonly dueAtMs: number; readonly key: string };
export type Listed = { readonly key: string; readonly stored: Stored<DelayRecord> };

/** Stores delayed messages, each under `ledgerKeyOf(id)`. */
export interface DelayLedger extends RecordStore<DelayRecord> {
  /**
   * Reads the entry, if any, and the store's clock.
   * @throws STORE_UNAVAILABLE
   */
  look(
    key: string,
  ): Promise<{ readonly nowMs: number; readonly stored: Stored<DelayRecord> | undefined }>;
  /**
   * Up to `limit` entries in a state, ordered by due time and key, starting after `after`.
   * @throws STORE_UNAVAILABLE
   */
  inState(state: DelayState, limit: number, after?: LedgerPageCursor): Promise<readonly Listed[]>;
  /**
   * Counts the entries in a state, optionally only those due before `dueBeforeMs`.
   * @throws STORE_UNAVAILABLE
   */
  count(state: DelayState, dueBeforeMs?: number): Promise<number>;
  /**
   * Some of the pending or releasing entries whose message has this key. Without it, a cancellation
   * cannot tell that it was given a key.
   * @throws STORE_UNAVAILABLE
   */
  waitingWithKey?(key: string): Promise<readonly DelayRecord[]>;
}

const pageSize = 100;

/**
 * Pages through the entries in a state, earliest due first, including entries in newer formats.
 * @throws STORE_UNAVAILABLE
 */
export async function* pagesOf(
  ledger: Pick<DelayLedger, 'inState'>,
  state: DelayState,
): AsyncGenerator<readonly Listed[], void, undefined> {
  for (let after: LedgerPageCursor | undefined; ;) {
    const page = await ledger.inState(state, pageSize, after);
    yield page;
    const last = page.at(-1);
    if (!last || page.length < pageSize) return;
    after = { key: last.key, dueAtMs: last.stored.record.dueAtMs };
  }
}
