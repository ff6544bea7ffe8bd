import type { CheckResult, Facts } from './facts.ts';
import { fixesFor } from './fixes.ts';
import { failed, merged, passed, skipped } from './results.ts';

/**
 * Checks that the retry queues are running. Their tasks hold no message, so a dropped task loses
 * nothing, and attempt limits are not checked.
 */
export function decideRetryQueues({ retryQueues = [], place }: Facts): Required<CheckResult> {
  const fixes = fixesFor(place);
  return merged(
    retryQueues.map(({ name, state }): CheckResult => {
      const what = `retry queue ${name}`;
      if ('unchecked' in state) return skipped(what, state.unchecked);
      if (state.value === 'running') return passed(what, 'it is running');
      const why = `it is ${state.value}, so its function is not woken when a retry or a delayed message is due`;
      const command = state.value === 'missing' ? fixes.createQueue(name) : fixes.resumeQueue(name);
      return failed(what, why, command);
    }),
  );
}
