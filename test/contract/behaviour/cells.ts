/**
 * The ways to consume messages. With `redis`, deduplication keys are in Redis and the database is
 * Firestore.
 */
export const axes = {
  store: ['firestore', 'postgres', 'redis'],
  transport: ['pull', 'push'],
  order: ['plain', 'stream', 'orderingKey'],
  transaction: [false, true],
  batch: [false, true],
} as const;

/** One value of each axis: a column of the behaviour table. */
export type Cell = { readonly [Axis in keyof typeof axes]: (typeof axes)[Axis][number] };

export const allCells: readonly Cell[] = axes.store.flatMap((store) =>
  axes.transport.flatMap((transport) =>
    axes.order.flatMap((order) =>
      axes.transaction.flatMap((transaction) =>
        axes.batch.map((batch) => ({ store, transport, order, transaction, batch })),
      ),
    ),
  ),
);

/** Any two values of different axes occur together in one of these cells. */
export const pairwiseCells: readonly Cell[] = [
  { store: 'firestore', transport: 'pull', order: 'plain', transaction: false, batch: false },
  { store: 'firestore', transport: 'pull', order: 'stream', transaction: true, batch: true },
  { store: 'firestore', transport: 'push', order: 'orderingKey', transaction: true, batch: false },
  { store: 'postgres', transport: 'push', order: 'plain', transaction: true, batch: true },
  { store: 'postgres', transport: 'pull', order: 'stream', transaction: true, batch: false },
  { store: 'postgres', transport: 'pull', order: 'orderingKey', transaction: false, batch: false },
  { store: 'redis', transport: 'pull', order: 'plain', transaction: true, batch: false },
  { store: 'redis', transport: 'push', order: 'stream', transaction: false, batch: false },
  { store: 'redis', transport: 'pull', order: 'orderingKey', transaction: false, batch: true },
];

export const titleOf = ({ store, transport, order, transaction, batch }: Cell): string =>
  [
    store,
    transport,
    order,
    transaction ? 'transaction' : 'no-transaction',
    batch ? 'batch' : 'single',
  ].join(' ');
