import type { LimitedRows, Queries } from '../../shared/backends/store/inspection.ts';
import {
  type CauseRange,
  type DeadLetterGroup,
  readCauses,
  scanPageSize,
  selectedRows,
} from '../../shared/failures/dead-letters/causes.ts';
import type { DeadLetterRow } from '../../shared/failures/dead-letters/inspection.ts';
import type { DeadLetterQuery } from '../../shared/failures/dead-letters/store.ts';
import { findGroup } from './groups.ts';

type Selected = CauseRange | { readonly query: DeadLetterQuery };

/** The reads with which a command selects dead letters. `summary` tells whether one lacked an index. */
export interface DeadLetterSearch
  extends Pick<
    Queries,
    | 'deadLetter'
    | 'countDeadLetterGroup'
    | 'latestOfDeadLetterGroup'
    | 'fetchNowMs'
    | 'nowMs'
    | 'summary'
  > {
  /** The group with an id that `dead-letters groups` prints; `undefined` if it has no dead letters. */
  findGroup(id: string): Promise<CauseRange | undefined>;
  /** The rows, in the order in which a command selects them. */
  rows(of: Selected): AsyncIterable<{ readonly row: DeadLetterRow }>;
  /** Groups the first `limit` dead letters by cause, at one read each. */
  causes(of: Selected, limit?: number): Promise<LimitedRows<DeadLetterGroup>>;
}

export const searchOf = (queries: Queries): DeadLetterSearch => ({
  ...queries,
  findGroup: (id) => findGroup(queries, id),
  rows: (of) => selectedRows(queries, of, scanPageSize),
  causes: (of, limit) => readCauses(queries, of, limit),
});
