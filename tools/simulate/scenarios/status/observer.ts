import { decideAttention } from '../../../../src/cli/doctor/decide-attention.ts';
import type { Backlog } from '../../../../src/operator/diagnosis/read-backlogs.ts';
import type { Problem } from '../../../../src/shared/core/diagnosis.ts';
import { openOn } from '../../toolkit/connect.ts';
import { operatorOn } from '../../toolkit/library.ts';
import { projectId } from '../../toolkit/settings.ts';
import { minute } from '../basic/plan.ts';
import { hostIn } from './apps.ts';
import type { World } from './run.ts';

/** What one run of `status` has printed. Any finding makes it exit with 1. */
export interface Look {
  readonly atMs: number;
  readonly findings: readonly ({
    readonly what: string;
    readonly why: string;
  } & Partial<Problem>)[];
  readonly backlogs: readonly Backlog[];
}

/** Runs `status` again and again, each time in a new process. */
export async function observe(world: World, looks: Look[]): Promise<never> {
  const dice = world.diceOf('observer');
  for (;;) {
    const isInBackfill = Math.abs(world.sinceMs() - world.plan.backfillAtMs) < 3 * minute;
    await world.time.pause(dice.below(isInBackfill ? minute / 2 : 3 * minute));
    const machine = world.startMachine(`status ${looks.length + 1}`, 0, false);
    const { runtime } = openOn(hostIn(world, machine), { relay: false }, {});
    const atMs = world.sinceMs();
    const attention = await operatorOn(machine.library, runtime).attention({ hasPubsub: false });
    const { findings } = decideAttention(attention, { projectId, tasksEmulator: undefined });
    const { backlogs } = attention.problems;
    looks.push({ atMs, findings, backlogs });
    world.tell(
      () =>
        `status: ${[...findings.map(({ what, why }) => `${what}: ${why}`), ...backlogs.map(({ of, count }) => `backlog of ${count.count} ${of}`)].join('; ') || 'nothing'}`,
    );
    machine.exit();
  }
}
