import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { heldAdvice, heldReason } from '../../shared/registry/decide-sharing.ts';
import type { Facts } from './facts.ts';

const maxDelays = 50;

/**
 * If the database may be a copy of another project's database, the toolkit does not publish the
 * outbox entries and delayed messages for that project's topics. Returns a warning per project.
 */
export async function heldWorkFindings(
  { store, projectGuard, config: { projectId } }: OpenRuntime,
  outboxTopics: readonly string[],
): Promise<NonNullable<Facts['heldWork']>> {
  if ((await projectGuard.read()).length < 2) return [];
  const { rows } = await (await store()).inspect.begin().pendingDelays(maxDelays);
  const topics = new Set([...outboxTopics, ...rows.map(({ target }) => target)]);
  return [...Map.groupBy(topics, projectGuard.heldFor)].flatMap(([original, held]) => {
    if (original === undefined) return [];
    const flags = { once: true, project: projectId, 'allow-project': original } as const;
    return {
      level: 'warning',
      what: `stored work of project ${original}`,
      why: `messages for ${held.join(', ')} are held, because ${heldReason(original, projectId)}`,
      heldTopics: held,
      details: [`${heldAdvice(toolkitCommand('relay', flags))}.`],
      // Suggest a harmless command: an operator must not paste `--allow-project` without reading.
      command: toolkitCommand('status'),
    };
  });
}
