export const topic = 'orders';

/** Both are transactional, and `billing` also sets `retry`. */
export const consumers = ['ledger', 'billing'] as const;

/** Part of the names of the rows that are copied. A copy has `past-N` in its place. */
export const template = 'template';

/** Every worker publishes to these streams, which continue from copied rows. */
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
 * - `seed`: publish the messages whose rows are copied.
 * - `publish`, `rest`: start and stop publishing in transactions.
 * - `slow`: each consumer's next handler with a stream, and its next without, takes `slowMs`.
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
