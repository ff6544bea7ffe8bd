import { decideAttention } from '../../../src/cli/doctor/decide-attention.ts';
import { operatorOf } from '../../../src/operator/operator.ts';
import type { Narrowing } from '../../../src/operator/reports/attention.ts';
import { readOutbox } from '../../../src/operator/reports/outbox.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime, type RuntimeDependencies } from '../../../src/runtime/open.ts';
import type { Cause } from '../../../src/shared/core/diagnosis.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

const counts = ['blocked', 'parked', 'retrying', 'deadLetters', 'paused'] as const;

/**
 * The kind of unfinished work or problem: the name of a count in `stats()`, a diagnosed cause, or
 * `finding` for a problem without a diagnosis.
 */
export type LeftoverKind = (typeof counts)[number] | 'outbox' | 'delayed' | Cause | 'finding';

export type Leftover = {
  readonly kind: LeftoverKind;
  /** The subscription, consumer or topic that the leftover belongs to, if known. */
  readonly owner?: string | undefined;
  readonly detail: unknown;
};

/**
 * Reads the unfinished work and the problems that `stats()`, `status` and the console report for a
 * database. A healthy, idle system has none.
 */
export function openLeftovers(
  environment: Environment,
  parts: Omit<RuntimeDependencies, 'log'> = {},
) {
  const config = configOf('statusCommand', environment, { relay: false, database: parts.database });
  const runtime = openRuntime(config, { ...parts, log: silentLog });
  const operator = operatorOf(runtime);
  const shell = { projectId: config.projectId, tasksEmulator: config.emulators.tasks };

  async function read(narrowing?: Narrowing): Promise<Leftover[]> {
    const sources = { store: await runtime.store(), clock: runtime.system.clock };
    const [stats, attention, refused] = await Promise.all([
      operator.stats(),
      operator.attention(narrowing),
      readOutbox(sources, 'dead'),
    ]);
    return [
      ...(['outbox', 'delayed'] as const)
        .filter((kind) => stats[kind] !== 0)
        .map((kind) => ({ kind, detail: stats[kind] })),
      // Skips counts that are 0 or NaN. A count is NaN if its records are kept outside this
      // database.
      ...stats.subscriptions.flatMap((subscription) =>
        counts
          .filter((kind) => subscription[kind])
          .map((kind) => ({ kind, owner: subscription.name, detail: subscription[kind] })),
      ),
      ...refused.rows.map(
        ({ topic, key }): Leftover => ({ kind: 'refused-by-topic', owner: topic, detail: key }),
      ),
      ...decideAttention(attention, shell)
        // Ignores reports of stopped services, because tests stop their services on purpose.
        .findings.filter(({ what }) => !what.startsWith('service of '))
        .map(
          ({ what, why, consumer, topic, diagnosis, deadLetters, blockedStreams }): Leftover => ({
            kind:
              (deadLetters && 'deadLetters') ??
              (blockedStreams && 'blocked') ??
              diagnosis?.cause ??
              'finding',
            owner: consumer || topic,
            detail: `${what}: ${why}`,
          }),
        ),
    ];
  }

  return { read, close: () => runtime.close() };
}
