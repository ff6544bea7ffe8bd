export const topic = 'orders';

/** Both consumers use transactions, and `billing` also sets the option `retry`. */
export const consumers = ['ledger', 'billing'] as const;

/**
 * A placeholder in the names of the rows that are copied to fill the tables. Copy number N has
 * `past-N` instead.
 */
export const template = 'template';

/**
 * Every worker publishes to these streams. They already have a history, from the rows that were
 * copied to fill the tables.
 */
export const liveStreams = Array.from({ length: 16 }, (_, index) => `past-${index + 1}`);

export const slowMs = 6_000;

export type Plan = {
  readonly name: string;
  /** The `dist/src` folder of a version of the toolkit. */
  readonly build: string;
  readonly url: string;
  /** The pause between two transactions that publish. */
  readonly pauseMs: number;
};

/**
 * - `seed`: publish the messages whose rows are later copied to fill the tables.
 * - `publish`, `rest`: start and stop publishing in transactions.
 * - `slow`: in each consumer, the next message with a stream and the next without take `slowMs`.
 */
export type Command = 'seed' | 'publish' | 'rest' | 'slow';

type Run = { readonly consumer: string; readonly key: string };

export type SlowRun = Run & {
  readonly stream: string | undefined;
  readonly attributes: Readonly<Record<string, string>>;
  readonly text: string;
};

export type Report =
  /** The worker has started, or has carried out a command. */
  | { readonly said: 'done' }
  | ({ readonly said: 'slow' } & SlowRun)
  | ({ readonly said: 'slow ended' | 'copy' } & Run)
  | {
      readonly said: 'logged';
      readonly level: 'warn' | 'error';
      readonly text: string;
      readonly fields: object;
    };
