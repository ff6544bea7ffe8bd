import { setTimeout as sleep } from 'node:timers/promises';
import { suspendLatency } from '../connect/slow-link.ts';
import { type Child, startChild } from '../connect/workers/child.ts';
import type { Backlog } from './backlog.ts';
import type { Row } from './parts.ts';
import type { Server } from './servers.ts';
import { type Call, timingOf } from './timing.ts';
import { verifyOrder, verifyRows } from './verify.ts';
import type { WorkerApi } from './worker-process.ts';

export type Round = {
  readonly part: string;
  readonly row: Row;
  readonly backlog: Backlog;
  /** How many messages of the backlog are not timed. */
  readonly warmUp: number;
  readonly server: Server;
  readonly workers: number;
  readonly latencyMs: number;
  /** The environment variables that point workers at the emulator. */
  readonly env: Readonly<Record<string, string>>;
  readonly profile: boolean;
};

/** CPU time and WAL are per message. `walBytes` is NaN for a store without a WAL. */
export type Result = Readonly<Record<'perSecond' | 'cpuUs' | 'walBytes', number>>;

const pollMs = 100;
const stallMs = 60_000;
/** The warm-up runs without added latency, except for this many messages at its end. */
const settlingMessages = 2_000;

/**
 * Polls until `count` reaches the size of the backlog.
 * @throws if the count stops growing
 */
async function untilAll({ name, messages }: Backlog, count: () => Promise<number>) {
  for (let [done, idleMs] = [0, 0]; done < messages;) {
    await sleep(pollMs);
    const now = await count();
    idleMs = now > done ? 0 : idleMs + pollMs;
    done = now;
    if (idleMs > stallMs) throw new Error(`${name} stalled at ${done} of ${messages} messages`);
  }
}

/** @returns the handler calls, once every message has been handled */
async function drain(workers: readonly Child<WorkerApi>[], round: Round): Promise<Call[]> {
  const { part, row, backlog, warmUp, server, latencyMs, env, profile } = round;
  const target = { ...backlog, url: server.workerUrl };
  const assignment = { part, row: row.name, latencyMs, env, target };
  const resumeLatency = suspendLatency();
  await Promise.all(workers.map((worker) => worker.call('work', assignment)));
  const calls: Call[] = [];
  const handled = new Set<number>();
  await untilAll(backlog, async () => {
    const taken = await Promise.all(workers.map((worker) => worker.call('takeCalls')));
    for (const call of taken.flat()) {
      calls.push(call);
      for (const id of call.ids) handled.add(id);
    }
    if (handled.size >= warmUp - settlingMessages) resumeLatency();
    if (profile && handled.size >= warmUp)
      await workers[0]?.call('startProfile', `${part} ${row.name}`);
    return handled.size;
  });
  return calls;
}

/** Publishes a backlog, lets new worker processes drain it, and verifies their rows. */
export async function runRound(round: Round): Promise<Result> {
  const { row, backlog, server } = round;
  const target = { ...backlog, url: server.url };
  const walBytes = async () => (await server.walBytes?.()) ?? Number.NaN;
  const fill = async () => {
    await server.reset?.();
    await row.side.fill(target);
    await server.settle?.();
  };
  const startWorker = () => startChild<WorkerApi>(new URL('worker-process.ts', import.meta.url));
  const [, ...workers] = await Promise.all([
    fill(),
    ...Array.from({ length: round.workers }, startWorker),
  ]);
  const store = await server.store(target);
  try {
    const walBefore = await walBytes();
    const calls = await drain(workers, round);
    const timing = timingOf(calls, backlog.messages, round.warmUp);
    if (round.profile) await workers[0]?.call('printProfile', timing.perSecond);
    // The last transactions commit after their handlers.
    await untilAll(backlog, async () => (await store.insertedIds()).length);
    await Promise.all(workers.map((worker) => worker.call('close')));
    const walAfter = await walBytes();
    verifyRows(backlog, await store.insertedIds());
    if (row.side.isOrdered) verifyOrder(backlog, calls);
    return { ...timing, walBytes: (walAfter - walBefore) / backlog.messages };
  } finally {
    await Promise.all([store.close(), ...workers.map((worker) => worker.stop())]);
  }
}
