import { describeUnowned } from '../../operator/diagnosis/describe-unowned.ts';
import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import type { Attention } from '../../operator/reports/attention.ts';
import type { Problem } from '../../shared/core/diagnosis.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { located } from '../command-line/location.ts';
import type { Shell } from './action-commands.ts';
import type { Finding } from './facts.ts';

function problemsIn(finding: Finding): readonly Problem[] {
  const { level, what, why, command, otherCommands, details, problems, diagnosis, ...subject } =
    finding;
  return problems ?? (diagnosis ? [{ ...subject, diagnosis }] : []);
}

/**
 * Replaces all findings about a consumer that no longer has a subscription with a single finding.
 * The fixes of the replaced findings need a running worker, so they would change nothing.
 */
export function withRetiredConsumers(
  findings: readonly Finding[],
  { retiredConsumers = [], unowned }: Attention,
  shell: Shell,
): Finding[] {
  const isRetired = ({ consumer = '' }: Finding) => retiredConsumers.includes(consumer);
  const consumers = new Set(findings.filter(isRetired).map(({ consumer = '' }) => consumer));
  const findingOf = (consumer: string): Finding => {
    const work =
      unowned?.work.filter((one) => one.consumer === consumer).map(describeUnowned) ?? [];
    const removal = (flags = {}) =>
      located(toolkitCommand('consumer remove', flags, consumer), shell.location ?? {});
    const replaced = findings.filter((one) => one.consumer === consumer);
    const problems = replaced.flatMap(problemsIn);
    const { deadLetters } = replaced.find((one) => one.deadLetters) ?? {};
    return {
      ...problems[0],
      problems,
      ...(deadLetters && { deadLetters }),
      level: 'error',
      what: `stored work of ${quoted(consumer)}`,
      why:
        work.map(({ summary }) => summary).join(' ') ||
        `Every subscription of the consumer ${quoted(consumer)} was deleted, so nothing can run its stored messages or retry its dead letters.`,
      consumer,
      details: [
        'If the consumer is retired, stop its workers and remove it. That deletes these messages, and cannot be undone.',
        `To handle them instead, the subscription is needed. ${work[0]?.advice ?? `Create it again, and subscribe with the consumer ${quoted(consumer)}.`}`,
      ],
      command: removal({ yes: true }),
      otherCommands: [
        { action: 'preview', command: removal() },
        ...work.flatMap(({ command }) => (command ? { action: 'create it again', command } : [])),
      ],
    };
  };
  return [...[...consumers].map(findingOf), ...findings.filter((one) => !isRetired(one))];
}
