import { afterAll, expect, test } from 'vitest';
import { faultsFoundBy, plantedFaults } from '../planted/all.ts';
import { missedFaults } from '../planted/detect.ts';
import { terraformIn } from '../terraform.ts';
import { needTerraform } from '../terraform-needed.ts';
import { copyOf, plant, treeOfRepository } from '../workspace.ts';
import { lintFindings } from './findings.ts';

const { root, remove } = copyOf(treeOfRepository);
afterAll(remove);
const lint = () => lintFindings(root);
const faults = faultsFoundBy('lint');

test('terraform fmt changes nothing', async () => {
  const outcome = await terraformIn(needTerraform(), root, {}).run('fmt', '-check', '-recursive');
  expect(outcome).toEqual({ code: 0, stdout: '', stderr: '' });
});

test('the modules, examples and shop follow the lint rules', async () => {
  expect(await lint()).toEqual([]);
});

test(`the lint rules find ${faults.length} planted faults`, async () => {
  expect(await missedFaults(root, faults, lint)).toEqual([]);
});

test('the edits of every planted fault still apply', () => {
  for (const { kind, edits } of plantedFaults)
    expect(() => plant(root, edits)(), kind).not.toThrow();
});

test('an edit fails if its text is missing', () => {
  expect(() => plant(root, [{ file: 'main.tf', from: 'no such text', to: '' }])).toThrow(
    'main.tf does not hold "no such text"',
  );
});

test('a fault without a finding is reported, even if other faults are found', async () => {
  const harmless = { kind: 'harmless', foundBy: 'lint', edits: [], says: /never/ } as const;
  expect(await missedFaults(root, [...faults.slice(0, 1), harmless], lint)).toEqual([
    'harmless: expected /never/, found nothing',
  ]);
});
