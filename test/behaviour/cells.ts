/**
 * The ways to consume messages. With `redis`, deduplication keys are in Redis and the database is
 * Firestore. With `separate` databases, the publisher has its own, of the other kind.
 */
export const axes = {
  store: ['firestore', 'postgres', 'redis'],
  transport: ['pull', 'push'],
  order: ['plain', 'stream', 'orderingKey'],
  transaction: [false, true],
  batch: [false, true],
  databases: ['shared', 'separate'],
} as const;

/** One value of each axis: a column of the behaviour table. */
export type Cell = { readonly [Axis in keyof typeof axes]: (typeof axes)[Axis][number] };

export const allCells: readonly Cell[] = axes.store.flatMap((store) =>
  axes.transport.flatMap((transport) =>
    axes.order.flatMap((order) =>
      axes.transaction.flatMap((transaction) =>
        axes.batch.flatMap((batch) =>
          axes.databases.map((databases) => ({
            store,
            transport,
            order,
            transaction,
            batch,
            databases,
          })),
        ),
      ),
    ),
  ),
);

/** Any two values of different axes occur together in one of these cells. */
export const pairwiseCells: readonly Cell[] = (
  [
    ['firestore', 'pull', 'plain', false, false, 'shared'],
    ['firestore', 'pull', 'stream', true, true, 'separate'],
    ['firestore', 'push', 'orderingKey', true, false, 'separate'],
    ['postgres', 'push', 'plain', true, true, 'shared'],
    ['postgres', 'pull', 'stream', true, false, 'separate'],
    ['postgres', 'pull', 'orderingKey', false, false, 'shared'],
    ['redis', 'pull', 'plain', true, false, 'separate'],
    ['redis', 'push', 'stream', false, false, 'shared'],
    ['redis', 'pull', 'orderingKey', false, true, 'separate'],
  ] as const
).map(([store, transport, order, transaction, batch, databases]) => ({
  store,
  transport,
  order,
  transaction,
  batch,
  databases,
}));

/**
 * Every combination of the other axes once. `databases` alternates between neighbouring cells, and
 * an odd `seed` swaps its values, except in the pairwise cells.
 */
export function alternatingCells(seed: number): Cell[] {
  const twins = Map.groupBy(allCells, (cell) => titleOf({ ...cell, databases: 'shared' }));
  const pairwise = pairwiseCells.map(titleOf);
  const isItsTurn = (cell: Cell) =>
    Object.entries(axes).reduce(
      (sum, [axis, values]: [string, readonly unknown[]]) =>
        sum + values.indexOf(cell[axis as keyof Cell]),
      seed,
    ) %
      2 ===
    0;
  return [...twins.values()].flatMap(
    (both) => both.find((cell) => pairwise.includes(titleOf(cell))) ?? both.filter(isItsTurn),
  );
}

export const titleOf = ({ store, transport, order, transaction, batch, databases }: Cell): string =>
  [
    store,
    transport,
    order,
    transaction ? 'transaction' : 'no-transaction',
    batch ? 'batch' : 'single',
    `${databases}-databases`,
  ].join(' ');
