import { delays, orders, stores } from '../../../src/cli/command-line/definitions.ts';
import type { Way } from '../../../src/cli/plan/ways.ts';

const on = (named: readonly (typeof stores)[number][], way: Way): Way[] =>
  named.map((store) => ({ ...way, store }));
const inFirestore = ['firestore', 'inbox'] as const;

/**
 * The configurations to count. Omitted settings have their defaults. Configurations whose rounds
 * take equally long are adjacent.
 */
export const ways: readonly Way[] = [
  ...on(stores, { via: 'connect', order: 'outbox' }),
  ...on(stores, { via: 'connect', order: 'compact' }),
  ...on(inFirestore, { via: 'connect', order: 'outbox', commitEvery: 50 }),
  ...(['library', 'functions'] as const).flatMap((via) =>
    (['outbox', 'compact'] as const).map(
      (order): Way => ({ via, store: 'firestore', order, waits: true }),
    ),
  ),
  ...on(stores, { via: 'connect', delay: 'ledger' }),
  ...on(stores, { via: 'connect', order: 'outbox', delay: 'ledger' }),
  ...on(stores, { via: 'connect' }),
  ...orders.map((order): Way => ({ via: 'library', store: 'firestore', order })),
  // Terraform gives the fifo function no cache.
  ...orders.flatMap((order) => on(inFirestore, { via: 'functions', order })),
  ...on(stores, { via: 'functions' }),
  ...delays.map((delay): Way => ({ via: 'functions', delay })),
  { via: 'functions', store: 'firestore', order: 'outbox', delay: 'ledger' },
];
