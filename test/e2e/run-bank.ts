import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { root } from '../rules/source.ts';

/** Runs `npm run example:bank`, and checks that its faults happened and changed no balance. */
export async function expectExactBank(transfers: number, kills: number): Promise<void> {
  const args = [
    'run',
    '--silent',
    'example:bank',
    '--',
    '--transfers',
    String(transfers),
    '--kills',
    String(kills),
  ];
  const { stdout } = await promisify(execFile)('npm', args, { cwd: root }).catch(
    (error: Error & { readonly stdout: string }) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    },
  );
  const figures = JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
  expect(figures).toMatchObject({
    transfers,
    kills,
    accounts: 100,
    wrongBalances: 0,
    wrongDecisions: 0,
    unacked: 0,
    exact: true,
  });
  expect(figures.booked + figures.refused).toBe(transfers);
  for (const count of ['refused', 'duplicates', 'reordered'])
    expect(figures[count], count).toBeGreaterThan(transfers / 10);
  expect(figures.wrongBalancesIfReversed).toBeGreaterThan(50);
}
