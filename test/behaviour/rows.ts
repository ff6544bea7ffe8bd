import type { Cell } from './cells.ts';
import type { Row } from './row.ts';
import { contextRows } from './rows/async-context.ts';
import { batchRows } from './rows/batches.ts';
import { crashRows } from './rows/crashes.ts';
import { deadLetterRows } from './rows/dead-letters.ts';
import { deliveryRows } from './rows/delivery.ts';
import { hookRows } from './rows/hooks.ts';
import { lifecycleRows } from './rows/lifecycle.ts';
import { observerRows } from './rows/observers.ts';
import { reportingRows } from './rows/reporting.ts';
import { retryRows } from './rows/retries.ts';
import { timeoutRows } from './rows/timeouts.ts';
import { transactionRows } from './rows/transactions.ts';

/**
 * All behaviour test cases. Each uses only the public API, and expects the same result in every
 * configuration (store, pull or push, ordering, and so on).
 */
export const rows: readonly Row[] = [
  ...deliveryRows,
  ...retryRows,
  ...deadLetterRows,
  ...transactionRows,
  ...lifecycleRows,
  ...batchRows,
  ...timeoutRows,
  ...crashRows,
  ...hookRows,
  ...reportingRows,
  ...observerRows,
  ...contextRows,
];

export const rowsOf = (cell: Cell): Row[] => rows.filter(({ where }) => where?.(cell) ?? true);
