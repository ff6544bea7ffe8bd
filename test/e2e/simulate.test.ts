import { execFile } from 'node:child_process';
import { expect, test } from 'vitest';
import { inLongForm } from '../support/long-form.ts';

const simulate = (...args: string[]) =>
  new Promise<{ code: number; lines: string[] }>((resolve) =>
    execFile(process.execPath, ['simulate/main.ts', ...args], { maxBuffer: 64_000_000 }, (error, stdout, stderr) =>
      resolve({ code: Number(error?.code ?? 0), lines: `${stdout}${stderr}`.trim().split('\n') }),
    ),
  );

test('without a protection a run is found that misses it, and told in few lines', async () => {
  const { code, lines } = await simulate('--without', 'a new record is only created');
  expect(code).toBe(1);
  expect(lines.at(-1)).toMatch(/^seed \d+ breaks “The handler of a finished message has run once”: /);
  expect(lines.filter((line) => / publishes /.test(line)).length).toBeLessThan(5);
});

test('an unknown protection is an error that lists them all', async () => {
  const { code, lines } = await simulate('--without', 'none of these');
  expect([code, lines[0]]).toEqual([2, 'there is no protection "none of these"; there are:']);
});

inLongForm(() =>
  test('each protection is missed within 2,000 runs, and with all of them no promise is broken', { timeout: 600_000 }, async () => {
    const { code, lines } = await simulate('--seeds', '1000', '--threads', '1');
    const { simulate: sum } = JSON.parse(lines.at(-1) ?? '');
    expect(sum).toMatchObject({ seeds: 1_000, broken: 0, found: sum.planted });
    expect(sum.planted).toBeGreaterThanOrEqual(30);
    expect(code).toBe(0);
  }),
);
