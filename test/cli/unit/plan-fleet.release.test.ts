import { expect, test } from 'vitest';
import { needOf } from '../../../src/cli/plan/input.ts';
import { recorded } from '../../../src/cli/plan/recorded.ts';
import { usageOf } from '../../../src/cli/plan/usage.ts';
import { total } from '../../../src/cli/plan/ways.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { countFlow } from '../support/fleet-counts.ts';

const flagsOf = { retry: '--retries 100%', delay: '--delay 5s --queues 0' };
const flows = (['retry', 'delay'] as const).flatMap((kind) =>
  [1, 12].flatMap((workers) => [0.05, 2, 20].map((perSecond) => ({ kind, workers, perSecond }))),
);

test.each(flows)(
  'plan is within a fifth of the counted operations of a $kind, with $workers workers and $perSecond messages a second',
  async (flow) => {
    const line = `--rate ${flow.perSecond} --workers ${flow.workers} ${flagsOf[flow.kind]}`;
    const { way, load } = needOf(invocationOf('plan', line.split(' ')).flags, recorded);
    const { counts } = usageOf(recorded, way, load);
    const counted = await countFlow(flow);
    for (const measure of ['reads', 'writes', 'deletes', 'refused'] as const) {
      const planned = total(counts, measure);
      expect(
        Math.abs(planned - counted[measure]),
        `${measure}: ${planned} planned, ${counted[measure]} counted`,
      ).toBeLessThanOrEqual(Math.max(counted[measure], 1) / 5);
    }
  },
);
