import { afterAll, beforeAll, describe, onTestFailed, test } from 'vitest';
import { stretchSystemTimeouts } from '../support/time/patient-system.ts';
import { expectNoBacklog } from './backlog.ts';
import { type Cell, titleOf } from './cells.ts';
import { createConsumer, type Subscriptions } from './consumer.ts';
import { openProject, type Project } from './project.ts';
import type { Row } from './row.ts';
import { rowsOf } from './rows.ts';

/**
 * The toolkit's store timeouts run on the real clock, and are all longer than this. Such timers
 * must not expire on a busy machine.
 */
const shortestTimeoutMs = 6_000;

/** With separate databases, either the consumer or the publisher is on Postgres. */
const serversOf = ({ store, databases }: Cell) => [
  ...(store === 'redis' ? ['redis'] : []),
  ...(store === 'postgres' || databases === 'separate' ? ['postgres'] : []),
];

/**
 * Defines a test for each test case (`Row`) in each configuration (`Cell`). Select some with `-t`,
 * for example `-t 'postgres push .* duplicate'`.
 */
export function testTable(
  cells: readonly Cell[],
  isSelected: (row: Row) => boolean = () => true,
): void {
  for (const cell of cells)
    describe(titleOf(cell), { tags: serversOf(cell) }, () => {
      let project: Project;
      beforeAll(async () => {
        project = await openProject(cell);
      });
      const ran = new Map<Row, Subscriptions>();
      afterAll(() => expectNoBacklog(project, ran).finally(project.close));

      for (const row of rowsOf(cell).filter(isSelected))
        test(row.title, async () => {
          stretchSystemTimeouts(shortestTimeoutMs);
          project.logLines.length = 0;
          onTestFailed(() =>
            console.log(project.logLines.map((line) => JSON.stringify(line)).join('\n')),
          );
          const created: Subscriptions = new Map();
          ran.set(row, created);
          await row.run(await createConsumer(project, cell, created));
        });
    });
}
