import type { Reporter, TestModule } from 'vitest/node';
import { fileBudgets, tiers } from './tiers.ts';

/**
 * Lists the test files that took longer than the time budget of the current test tier. It never
 * fails a run, because times depend on the machine.
 */
export default class BudgetReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const tier = tiers.find((name) => name === process.env.TEST_TIER);
    if (!tier) return;
    const secondsOf = (module: TestModule) => module.diagnostic().duration / 1_000;
    const lines = modules
      .filter((module) => secondsOf(module) > fileBudgets[tier])
      .sort((a, b) => secondsOf(b) - secondsOf(a))
      .map(
        (module) =>
          `${secondsOf(module).toFixed(1).padStart(8)} s  ${module.relativeModuleId} (${module.project.name})`,
      );
    if (lines.length > 0)
      console.log(
        [`Files over the ${tier} tier's budget of ${fileBudgets[tier]} s:`, ...lines].join('\n'),
      );
  }
}
