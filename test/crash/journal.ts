import { appendFileSync, closeSync, openSync, readSync, statSync } from 'node:fs';
import type { Fault } from './case.ts';

/** What one call of a handler has done for one message. */
export type Effect = {
  readonly subscription: string;
  readonly id: string;
  readonly key: string;
  readonly stream?: string | undefined;
  readonly sequence: number | null;
  readonly worker: string;
  /**
   * The name of the handler call. With a transaction, the call counts only if the marker row with
   * this name has committed.
   */
  readonly call: string;
  readonly atMs: number;
};

/** The outcome of a publish or command, as the toolkit reported it to the caller. */
export type Result = {
  readonly outcome: 'committed' | 'rolled back' | 'refused' | 'unknown';
  /** The sequence numbers that `publish` returned. */
  readonly sequences?: readonly (number | null)[];
};

export type Entry =
  | { readonly is: 'wave' }
  | { readonly is: 'redelivery' }
  /** Logged each time a worker starts or retries an operation, such as a publish. */
  | {
      readonly is: 'began';
      readonly operation: string;
      readonly worker: string;
      readonly atMs: number;
    }
  /**
   * Logged when one attempt at an operation is over, with or without a result. Another worker may
   * already have finished the operation.
   */
  | { readonly is: 'returned'; readonly operation: string; readonly worker: string }
  | ({ readonly is: 'ended'; readonly operation: string } & Result)
  | ({ readonly is: 'effect' } & Effect)
  /** A planned failure of a handler. */
  | { readonly is: 'failure'; readonly subscription: string; readonly id: string }
  /** The abort signal of this handler call has fired. */
  | {
      readonly is: 'aborted';
      readonly call: string;
      readonly worker: string;
      readonly beganAtMs: number;
    }
  /** This many messages of a handler call run in a unit. */
  | { readonly is: 'unit'; readonly call: string; readonly messages: number }
  /** This handler call runs in a unit, and is paused until the test releases it. */
  | { readonly is: 'held'; readonly worker: string; readonly call: string }
  | { readonly is: 'step'; readonly worker: string; readonly step: string }
  /** A worker has reached the point at which a fault is injected. */
  | ({ readonly is: 'fault'; readonly worker: string; readonly atMs: number } & Fault)
  /** An error response of Postgres. */
  | { readonly is: 'error'; readonly code: string; readonly text: string }
  | { readonly is: 'closed'; readonly worker: string }
  | { readonly is: 'log'; readonly worker: string; readonly atMs: number; readonly text: string };

export type Journal = ReturnType<typeof openJournal>;

export const entriesOf = <Kind extends Entry['is']>(entries: readonly Entry[], kind: Kind) =>
  entries.filter((entry): entry is Extract<Entry, { is: Kind }> => entry.is === kind);

/**
 * Opens a log file of JSON lines, which stands for side effects outside the database. All processes
 * of a test case append synchronously, so the entries are in real order and survive every kill.
 */
export function openJournal(path: string) {
  const entries: Entry[] = [];
  let offset = 0;
  appendFileSync(path, '');

  function all(): readonly Entry[] {
    const added = Buffer.alloc(statSync(path).size - offset);
    if (added.length === 0) return entries;
    const file = openSync(path, 'r');
    readSync(file, added, { position: offset });
    closeSync(file);
    offset += added.lastIndexOf('\n') + 1;
    for (const line of added.toString().split('\n').slice(0, -1)) entries.push(JSON.parse(line));
    return entries;
  }

  return {
    all,
    read: <Kind extends Entry['is']>(kind: Kind) => entriesOf(all(), kind),
    write: (...added: readonly Entry[]) =>
      appendFileSync(path, added.map((entry) => `${JSON.stringify(entry)}\n`).join('')),
  };
}
