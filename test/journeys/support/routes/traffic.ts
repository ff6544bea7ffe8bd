import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { Database } from '../../../../src/shared/backends/store/database.ts';
import { runProgram, untilAnswers } from '../../../../tools/scripts/servers/processes.ts';
import { openLeftovers } from '../../../support/databases/leftovers.ts';
import { searchSize } from '../../../support/runner/seed.ts';
import { emptyFolder, type Terminal } from '../terminal.ts';
import { type Body, planTraffic } from './plan.ts';
import { type Call, violationsIn } from './violations.ts';

type Routes = {
  readonly terminal: Terminal;
  readonly sinkPort: number;
  /** The variables of the emulator, the project and the Firestore database. */
  readonly env: Readonly<Record<string, string>>;
  readonly database?: Database<unknown> | undefined;
  killAndRestart(): Promise<unknown>;
};

const patiently = { timeout: searchSize({ usual: 400_000, search: 900_000 }), interval: 1_000 };
export const journeyMs = 3 * patiently.timeout;

const faults = [
  { kind: 'duplicate', probability: 0.2 },
  { kind: 'reorder', probability: 0.3, delayMs: 1_000 },
  { kind: 'double-dispatch', probability: 0.2 },
];

/** Sends the planned traffic through the guide's two routes, and checks every call of the sink. */
export async function expectGuaranteesUnderFaults(routes: Routes): Promise<void> {
  const { calls, recover } = await startSink(routes.sinkPort);
  const { beforeKill, afterKill } = planTraffic(Date.now());
  const bodies = [...beforeKill, ...afterKill].map(({ body }) => body);
  const lacking = (answer: Call['answer'], expected: readonly Body[]) => {
    const answered = new Set(calls.filter((call) => call.answer === answer).map(({ id }) => id));
    return expected.map(({ id }) => id).filter((id) => !answered.has(id));
  };

  await publishUnderFaults(routes, beforeKill);
  const hanging = bodies.filter(({ hangs }) => hangs);
  await expect.poll(() => lacking('hang', hanging), patiently).toEqual([]);
  await recover();
  const killedAtMs = Date.now();
  await routes.killAndRestart();
  const restartedAtMs = Date.now();
  await publishUnderFaults(routes, afterKill);
  await expect.poll(() => lacking(204, bodies), patiently).toEqual([]);

  // A duplicate that still waits could reach the sink after the checks.
  const leftovers = openLeftovers(routes.env, { database: routes.database });
  await expect
    .poll(() => leftovers.read(), { ...patiently, interval: 3_000 })
    .toEqual([])
    .finally(leftovers.close);
  expect(violationsIn(calls, killedAtMs, restartedAtMs)).toEqual([]);
}

async function startSink(port: number) {
  const calls: Call[] = [];
  const url = `http://127.0.0.1:${port}`;
  const sink = await runProgram({
    name: 'sink.py',
    command: 'python3',
    args: [join(import.meta.dirname, 'sink.py'), String(port)],
    env: {},
    untilReady: () => untilAnswers(url),
    onLine: (line) => calls.push(JSON.parse(line)),
  });
  onTestFinished(sink.kill);
  return { calls, recover: () => fetch(url, { method: 'PUT' }) };
}

async function publishUnderFaults({ terminal, env }: Routes, messages: readonly object[]) {
  // A restarted emulator has no fault rules.
  const response = await fetch(`http://${env.PUBSUB_EMULATOR_HOST}/faults`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(faults),
  });
  expect(response.ok, await response.text()).toBe(true);
  const file = join(emptyFolder(), 'messages.json');
  writeFileSync(file, JSON.stringify(messages));
  await terminal.run('python3 "$1" "$2"', join(import.meta.dirname, 'publisher.py'), file);
}
