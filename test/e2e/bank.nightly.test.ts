import { test } from 'vitest';
import { expectExactBank } from './run-bank.ts';

test(
  'the bank books 10,000 transfers exactly, with duplicates, reordering and ten killed workers',
  { timeout: 1_800_000 },
  () => expectExactBank(10_000, 10),
);
