import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { demoArgs, runDemo } from '../support/run-demo.ts';

/** The ids of the live processes in a process group. */
const groupOf = (leader: number): string[] =>
  readdirSync('/proc').filter((pid) => {
    try {
      const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
      const [state, , group] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
      return Number(group) === leader && state !== 'Z';
    } catch {
      return false;
    }
  });

/** The timeout exceeds the demo's own, so that a stuck demo can report what is missing. */
describe('demo', { timeout: 600_000 }, () => {
  test.each(searchSize({ usual: ['SIGINT'], search: ['SIGTERM', 'SIGINT'] }))(
    'ended by %s it leaves no process behind',
    async (signal) => {
      const child = spawn(process.execPath, demoArgs('--chaos', '0'), {
        detached: true,
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      const leader = child.pid ?? 0;
      const ended = new Promise((resolve) => child.once('exit', resolve));
      // The first progress line means that the whole stack is running.
      await new Promise((resolve) => child.stderr.once('data', resolve));
      expect(groupOf(leader).length).toBeGreaterThan(4);
      process.kill(leader, signal);
      await ended;
      await expect.poll(() => groupOf(leader)).toEqual([]);
    },
  );

  test('control: without dedup there are doubled effects, and it says so', async () => {
    const { code, demo } = await runDemo('--without', 'dedup');
    expect(demo.doubled).toBeGreaterThan(0);
    expect(demo.lost).toBe(0);
    expect(code).toBe(1);
  });

  test('control: without fifo there are effects out of order, and it says so', async () => {
    // No faults are needed: later messages overtake the delayed ones anyway.
    const { code, demo } = await runDemo('--without', 'fifo', '--chaos', '0');
    expect(demo.duplicatesInjected).toBe(0);
    expect(demo.outOfOrder).toBeGreaterThan(0);
    expect(demo.lost).toBe(0);
    expect(code).toBe(1);
  });
});
