import { recorded } from '../../src/cli/plan/recorded.ts';
import { type Counts, type Measure, nameOf, total } from '../../src/cli/plan/ways.ts';

const figure = (counts: Counts, ...measures: readonly Measure[]): number =>
  Number(measures.reduce((sum, measure) => sum + total(counts, measure), 0).toFixed(1));

const ofSingle: readonly (readonly Measure[])[] = [
  ['reads'],
  ['writes'],
  ['deletes'],
  ['ttlDeletes'],
  ['redisCalls'],
  ['taskCalls', 'dispatches'],
  ['publishes'],
  ['deliveries'],
];

const changesAndReads = (counts?: Counts) =>
  counts ? `${figure(counts, 'writes', 'deletes')} (${figure(counts, 'reads')})` : '';

const rows = recorded
  .map(({ way, arrivals }) => ({ name: nameOf(way), ...way, ...arrivals }))
  .sort((left, right) => (left.name < right.name ? -1 : 1));
/** The basic configurations. All others are combinations of these. */
const basic = rows.filter(
  ({ store = 'firestore', order, delay, commitEvery, waits }) =>
    !commitEvery && !waits && (store === 'firestore' || !(order || delay)),
);

/** The common configurations of `connect`: the label in the guide, and the recorded name. */
const summary = {
  Deduplication: 'connect: once (firestore)',
  'Deduplication with `transaction: true`': 'connect: once (inbox)',
  'Deduplication in Redis': 'connect: once (redis)',
  'Ordered stream': 'connect: once (firestore), in order (outbox)',
  'Compact stream': 'connect: once (firestore), in order (compact)',
  'Delayed message': 'connect: once (firestore), later (ledger)',
};

/** The table cells of docs/cost-and-limits.md and docs/internals/cost-model.md. */
export const costTables: Readonly<Record<string, readonly (readonly string[])[]>> = {
  'cost: summary': Object.entries(summary).map(([label, name]) => {
    const counts = rows.find((row) => row.name === name)?.single;
    if (!counts) throw new Error(`no counts are recorded for "${name}"`);
    return [
      label,
      ...[
        figure(counts, 'reads'),
        figure(counts, 'writes'),
        figure(counts, 'deletes', 'ttlDeletes'),
      ].map(String),
    ];
  }),
  'cost: single': basic.map(({ name, single = {} }) => [
    name,
    ...ofSingle.map((measures) => String(figure(single, ...measures) || '')),
  ]),
  'cost: order': rows
    .filter(({ order, delay }) => order && !delay)
    .map(({ name, lone, single, oneByOne, together, early, parked }) => [
      name,
      ...[lone, single, oneByOne, together, early, parked].map(changesAndReads),
    ]),
};
