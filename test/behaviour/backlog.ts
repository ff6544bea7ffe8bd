import { expect } from 'vitest';
import { shortName } from '../../src/shared/core/names.ts';
import type { Subscriptions } from './consumer.ts';
import type { Project } from './project.ts';
import type { Row } from './row.ts';

/**
 * Expects that no test case (`Row`) has left a backlog or a problem without declaring it. The
 * outbox and the delayed messages belong to no subscription, so they must always be empty. This
 * check takes longer than most test cases, so it runs only once for each configuration.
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
