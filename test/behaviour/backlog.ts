import { expect } from 'vitest';
import { shortName } from '../../src/shared/core/names.ts';
import type { Subscriptions } from './consumer.ts';
import type { Project } from './project.ts';
import type { Row } from './row.ts';

/**
 * Expects no backlog and no problem that a row has not declared. The outbox and the delayed messages
 * belong to no subscription, so no row may leave any. This check costs more than most rows, so it
 * runs once for each cell.
 */
export async function expectNoBacklog(
  project: Project,
  ran: ReadonlyMap<Row, Subscriptions>,
): Promise<void> {
  await Promise.all([project.ptk.settled(), project.publisher.settled()]);
  const undeclared = (await project.leftovers()).flatMap(({ owner = '', kind, detail }) => {
    const name = shortName(owner);
    const [row, subscriptions] = [...ran].find(([, created]) => created.has(name)) ?? [];
    const isDeclared =
      row?.leaves || (kind === 'deadLetters' && subscriptions?.get(name)?.hasDeadLetters);
    return isDeclared ? [] : `${row?.title ?? (name || 'the database')}: ${kind}: ${detail}`;
  });
  expect(undeclared, 'a row that leaves something on purpose must set `leaves`').toEqual([]);
}
