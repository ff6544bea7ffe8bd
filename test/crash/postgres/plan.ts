import type { BookedCell } from '../book.ts';

export const projectId = 'ptk-crash';

/**
 * What happens to a connection at the stop of a cell. `before`: the statement never arrives.
 * `after`: it is applied, and its answer is lost.
 */
export type Cut = `${'cut' | 'silent'} ${'before' | 'after'}`;
export type Fault = 'none' | 'worker killed' | 'server killed' | Cut;

/** Each control does without one of these. */
export type Protection =
  | 'the effect in the transaction'
  | 'the publish before the commit'
  | 'the publish in the transaction'
  | 'a relay that sees late commits'
  | 'the same key after a lost answer'
  | 'the stream'
  | 'the delay';

/**
 * One situation with one fault. It has a topic, a subscription and a journal of its own, all named
 * `id`.
 */
export type Cell = BookedCell & {
  readonly id: string;
  readonly schema: string;
  readonly role: Fault;
  /**
   * Of the application's pool. Without it the toolkit's own limit ends a silence, after more than a
   * minute.
   */
  readonly queryTimeoutMs?: number;
  readonly without: Protection | 'nothing';
};

/** Only this limit frees the locks of a transaction whose connection has gone silent. */
export const idleTimeoutOf = ({ role }: Cell): number =>
  role.startsWith('silent') ? 8_000 : 60_000;

export type WorkerPlan = {
  readonly name: string;
  /**
   * `victim` freezes each cell at its stop, and is then killed. `survivor` finishes each cell, and
   * meets the cuts. `helper` only subscribes.
   */
  readonly part: 'victim' | 'survivor' | 'helper';
  readonly cells: readonly Cell[];
  readonly databaseUrl: string;
  /** The folder of the journals. */
  readonly folder: string;
  readonly leaseMs: number;
};

export type Line =
  | { readonly said: 'ready'; readonly pid: number }
  | { readonly said: 'failed'; readonly reason: string }
  /** The worker does nothing more for this cell. */
  | { readonly said: 'over'; readonly id: string; readonly steps: readonly string[] };

/** The body of every message. `n` rises within a stream. */
export type Body = { readonly key: string; readonly stream?: string; readonly n?: number };

/**
 * The tables of the application: what its transactions write beside their messages, and what its
 * transactional handlers write.
 */
export const tables = `
  CREATE TABLE orders (cell text, name text, PRIMARY KEY (cell, name));
  CREATE TABLE effects (id bigserial, cell text, key text, worker text, at timestamptz DEFAULT clock_timestamp());
  CREATE INDEX ON effects (cell);`;
