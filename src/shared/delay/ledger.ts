import { type Failure, malformed, ToolkitError } from '../core/errors.ts';
import { hash, type OutgoingMessage, type SequenceRef } from '../core/message.ts';
import { userAttributesOf } from '../core/onward.ts';
import type { PayloadRef, RecordStore, Recurrence, Revised, Stored } from '../core/ports.ts';
import type { Packed } from './payloads.ts';

/** How long an entry that has ended is kept: longer than any of its tasks lives. */
export const endedKeepMs = 40 * 86_400_000;
export const keepMsOf = ({ state }: Pick<DelayRecord, 'state'>): number | 'forever' =>
  state === 'fired' || state === 'cancelled' ? endedKeepMs : 'forever';

/** What scheduled an entry; of two the later one counts, by the service's clock. */
export type Instruction = {
  readonly publishTimeMs: number;
  /** Empty where a call scheduled it. */
  readonly messageId: string;
  /** Of a message: the same where its key, its due time and how often it was delayed are. */
  readonly key: string;
  /** Digest of what the message says. Version 0.1.0 wrote none, and any content is taken for that of its entries. */
  readonly content?: string;
};

/** A number whose message was replaced or cancelled, and which its stream still waits for. */
export type OwedNumber = {
  readonly target: string;
  readonly key: string;
  readonly seqRef: SequenceRef;
  readonly reason: string;
  /** The message's own attributes, for its tombstone. Absent if it has none, if it was stored as a payload, and in records of 0.2.0. */
  readonly attributes?: readonly { readonly name: string; readonly value: string }[];
};

/** As a list: not every attribute name is a valid field name. */
export function owedAttributesOf(message: Pick<OutgoingMessage, 'attributes'> | null | undefined): Pick<OwedNumber, 'attributes'> {
  const attributes = Object.entries(userAttributesOf(message?.attributes ?? {})).map(([name, value]) => ({ name, value }));
  return attributes.length > 0 ? { attributes } : {};
}

/**
 * An entry of the ledger (**wire**): what is delayed under an id. `pending` becomes `releasing` before anything is published, and never
 * again `pending` in the same generation: so a cancel that was answered holds.
 */
export type DelayRecord = Revised & {
  readonly v: 1;
  readonly id: string;
  readonly state: 'pending' | 'releasing' | 'fired' | 'cancelled';
  /** +1 with each new due time; a task fires for its own alone. */
  readonly generation: number;
  /** Random, of the entry: an entry that was deleted and made anew is another one. */
  readonly incarnation: string;
  readonly dueAtMs: number;
  /** The hops to the due time are counted from here. */
  readonly armedAtMs: number;
  readonly target: string;
  /** The key of the message; an occurrence of a recurrence adds its due time. */
  readonly key: string;
  /** One of the two is set until the entry has ended. */
  readonly message: OutgoingMessage | null;
  readonly payload: PayloadRef | null;
  readonly seqRef: SequenceRef | null;
  readonly instr: Instruction;
  /** Earlier instructions, sixteen at most: of a message its content, of a call its key. */
  readonly seen: readonly string[];
  readonly opId: string;
  readonly leaseMs: number;
  /** Full name of the queue that holds the task. */
  readonly queue: string;
  readonly shard: number;
  readonly recurrence: Recurrence | null;
  readonly owed: readonly OwedNumber[];
  /** The id of the message that was published last; empty where that became a dead letter. */
  readonly messageId: string | null;
  /** Why the last attempt to release it failed. Read it with `releaseFailureIn`: version 0.2.0 neither writes nor clears it. */
  readonly failure?: Failure | null;
};

/** The failure of an entry whose release is being retried, as a member to spread. */
export const releaseFailureIn = ({ state, failure }: Pick<DelayRecord, 'state' | 'failure'>): { readonly failure?: Failure } =>
  state === 'releasing' && failure ? { failure } : {};

const mostIdBytes = 1_024;

/**
 * The document id of an entry (**wire**).
 * @throws MALFORMED_MESSAGE for an id that is empty, no well-formed text, or too long
 */
export function ledgerKeyOf(id: string): string {
  if (typeof id !== 'string' || id.trim() === '' || !id.isWellFormed()) throw malformed('the delay id is empty or no well-formed text');
  const bytes = Buffer.byteLength(id);
  if (bytes > mostIdBytes) throw malformed(`the delay id takes ${bytes} bytes; at most ${mostIdBytes} are allowed`);
  return hash(id);
}

/** @throws RECORD_UNREADABLE */
export function readable(stored: Stored<DelayRecord>): DelayRecord {
  const { record } = stored;
  if (record.v === 1 && Number.isSafeInteger(record.generation) && typeof record.state === 'string') return record;
  throw new ToolkitError('RECORD_UNREADABLE', `the ledger entry of format ${String(record.v)} cannot be read; this version reads format 1`);
}

/** What is to be delayed under an id, and what is made for it once. */
export type Wanted = Pick<DelayRecord, 'id' | 'dueAtMs' | 'target' | 'key' | 'seqRef' | 'instr' | 'queue' | 'shard' | 'recurrence'> & {
  readonly packed: Packed;
  /** Of a recurrence: the time that its caller named for the first occurrence. */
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
export type Page = { readonly dueAtMs: number; readonly key: string };
export type Listed = { readonly key: string; readonly stored: Stored<DelayRecord> };

/** What is delayed under ids, each entry under `ledgerKeyOf(id)`. */
export interface DelayLedger extends RecordStore<DelayRecord> {
  /**
   * What is stored, and the store's clock, also where nothing is.
   * @throws STORE_UNAVAILABLE
   */
  look(key: string): Promise<{ readonly nowMs: number; readonly stored: Stored<DelayRecord> | undefined }>;
  /**
   * Entries in a state, the earliest due first and then by key, from behind a page on; `limit` at most.
   * @throws STORE_UNAVAILABLE
   */
  inState(state: DelayState, limit: number, after?: Page): Promise<readonly Listed[]>;
  /**
   * How many entries are in a state, and due before an instant where one is given.
   * @throws STORE_UNAVAILABLE
   */
  count(state: DelayState, dueBeforeMs?: number): Promise<number>;
}

const pageSize = 100;

/**
 * The entries in a state, the earliest due first, page by page; also those that only a later version reads.
 * @throws STORE_UNAVAILABLE
 */
export async function* pagesOf(
  ledger: Pick<DelayLedger, 'inState'>,
  state: DelayState,
): AsyncGenerator<readonly Listed[], void, undefined> {
  for (let after: Page | undefined; ; ) {
    const page = await ledger.inState(state, pageSize, after);
    yield page;
    const last = page.at(-1);
    if (!last || page.length < pageSize) return;
    after = { key: last.key, dueAtMs: last.stored.record.dueAtMs };
  }
}
