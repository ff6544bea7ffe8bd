import { join } from 'node:path';
import type { Case } from '../cases.ts';
import { startProvider } from '../provider/server.ts';
import { rules } from '../rules/all.ts';
import { worldOf } from '../rules/world.ts';
import { terraformIn } from '../terraform.ts';
import { copyOf } from '../workspace.ts';
import { type Check, type Lived, lineOf, type Say, together } from './check.ts';
import { deploymentOf } from './deployment.ts';

const check = (name: string, findings: readonly string[]): Check => ({ tier: 'B', name, findings });

/**
 * Real Terraform on every case of a tree: format, its own tests, and each case applied, planned
 * again and destroyed.
 */
export async function tierB(
  binary: string,
  tree: string,
  cases: readonly Case[],
  say: Say = () => {},
): Promise<Lived> {
  const checks = [await formatCheck(binary, tree), await moduleTests(binary, tree)];
  say(checks.map(({ name }) => name).join('; '));
  const lives: Lived[] = [];
  for (const one of cases) {
    const lived = await applyAndDestroy(binary, tree, one);
    say(lineOf(one.name, lived));
    lives.push(lived);
  }
  const all = together(lives);
  return { ...all, checks: [...checks, ...all.checks] };
}

/** Runs `terraform fmt -check`. */
export async function formatCheck(binary: string, tree: string): Promise<Check> {
  const workspace = copyOf(tree);
  try {
    const { stdout, stderr } = await terraformIn(binary, workspace.root, {}).run(
      'fmt',
      '-check',
      '-recursive',
      '-no-color',
    );
    const unformatted = (stdout + stderr).split('\n').filter(Boolean);
    return check(`terraform fmt: ${unformatted.length} files to format`, unformatted);
  } finally {
    workspace.remove();
  }
}

/**
 * Runs `terraform test`. A run without any test is a failure.
 *
 * @param file the only test file to run, relative to the tree
 */
export async function moduleTests(binary: string, tree: string, file?: string): Promise<Check> {
  const workspace = copyOf(tree);
  const provider = await startProvider();
  try {
    const terraform = terraformIn(binary, workspace.root, provider.env);
    await terraform.run('init', '-no-color');
    const tests = await terraform.run(
      'test',
      '-no-color',
      ...(file === undefined ? [] : [`-filter=${file}`]),
    );
    const [, passed = '0', failures = '1'] = /(\d+) passed, (\d+) failed/.exec(tests.stdout) ?? [];
    const allPassed = tests.code === 0 && failures === '0' && passed !== '0';
    return check(
      `terraform test: ${passed} passed${allPassed ? '' : `, ${failures} failed`}`,
      allPassed ? [] : [(tests.stderr + tests.stdout).slice(0, 3_000)],
    );
  } finally {
    await provider.close();
    workspace.remove();
  }
}

/**
 * One case from its first plan to its end. What does not apply is not planned again, but destroyed.
 */
export async function applyAndDestroy(binary: string, tree: string, one: Case): Promise<Lived> {
  const workspace = copyOf(tree);
  const provider = await startProvider({ existing: one.existing ?? [] });
  try {
    const deployment = deploymentOf(binary, workspace.root, one, provider);
    const checks = [
      check(`${one.name}: init`, await deployment.init()),
      check(`${one.name}: validate`, await deployment.validate()),
    ];
    const refused = await deployment.apply();
    const applied = provider.cloud.all().length;
    checks.push(check(`${one.name}: apply`, refused));
    let changes: readonly string[] = [];
    if (refused.length === 0) {
      const world = worldOf(await deployment.state(), provider.cloud.outside());
      checks.push(
        ...rules.map(({ name, findings }) => check(`${one.name}: ${name}`, findings(world))),
      );
      changes = await deployment.changes();
      checks.push(check(`${one.name}: a second plan changes nothing`, changes));
    }
    checks.push(check(`${one.name}: destroy`, await deployment.destroy()));
    const left = await deployment.leftovers();
    checks.push(check(`${one.name}: nothing is left`, left));
    return {
      checks,
      applied,
      secondPlanChanges: changes.length,
      leftAfterDestroy: left.length,
      messagesThrough: 0,
    };
  } finally {
    await provider.close();
    workspace.remove();
  }
}

export const treeOfRepository = join(import.meta.dirname, '..', '..', '..', 'terraform');
