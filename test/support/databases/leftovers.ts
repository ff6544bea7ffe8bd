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

/** A field of `stats()`, the cause of a problem, or `finding` for a finding without a diagnosis. */
export type LeftoverKind = (typeof counts)[number] | 'outbox' | 'delayed' | Cause | 'finding';

export type Leftover = {
  readonly kind: LeftoverKind;
  /** The subscription, consumer or topic, if known. */
  readonly owner?: string | undefined;
  readonly detail: unknown;
};

/** Reads what `stats()`, `status` and the console report of a database. A healthy system has nothing. */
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
      // A count is NaN if its records are not in the database.
      ...stats.subscriptions.flatMap((subscription) =>
        counts
          .filter((kind) => subscription[kind])
          .map((kind) => ({ kind, owner: subscription.name, detail: subscription[kind] })),
      ),
      ...refused.rows.map(
        ({ topic, key }): Leftover => ({ kind: 'refused-by-topic', owner: topic, detail: key }),
      ),
      ...decideAttention(attention, shell)
        // Tests stop their services.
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
