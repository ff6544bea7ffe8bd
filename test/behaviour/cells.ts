/**
 * The settings whose combinations the behaviour tests cover. With `redis`, deduplication keys are
 * in Redis and everything else is in Firestore. With `separate` databases, the publisher uses
 * Postgres if the consumer uses Firestore, and vice versa.
 */
export const axes = {
  store: ['firestore', 'postgres', 'redis'],
  transport: ['pull', 'push'],
  order: ['plain', 'stream', 'orderingKey'],
  transaction: [false, true],
  batch: [false, true],
  databases: ['shared', 'separate'],
} as const;

/** One configuration in which the behaviour tests run: a value for each setting in `axes`. */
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

/**
 * A small set of configurations in which every pair of values of two settings occurs at least once.
 */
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
 * One configuration for each combination of the settings other than `databases`. The value of
 * `databases` alternates from one configuration to the next. An odd `seed` flips that value, except
 * for the configurations in `pairwiseCells`.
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
