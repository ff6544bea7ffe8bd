import { test } from 'vitest';
import { expectExactBank } from './run-bank.ts';

test('the bank books 500 transfers exactly, with duplicates, reordering and a killed worker', { timeout: 600_000 }, () =>
  expectExactBank(500, 1),
);
