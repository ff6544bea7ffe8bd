import { setTimeout as sleep } from 'node:timers/promises';
import { handlerMsAt } from '../../measure/handler-time.ts';
import type { Fleet } from './fleet.ts';
import { nowMs, openInstance, type Servers } from './instance.ts';
import { concurrently, type Load, type Send, timingOf } from './loads.ts';
import { type Handled, type Sent, verify } from './verify.ts';

export type Round = {
  readonly servers: Servers;
  readonly latencyMs: number;
  readonly load: Load;
  readonly transaction: boolean;
  readonly workerCount: number;
  readonly scale: number;
};

/** Timings, and store operations per message. */
export type Result = Readonly<Record<string, number>>;

const pollMs = 50;
const stallMs = 60_000;
/** The time to wait for the writes that follow the last handler. */
const settleMs = 100;
let rounds = 0;

/** Publishes a load from this process to the workers of a new subscription, and verifies it. */
export async function runRound(fleet: Fleet, round: Round): Promise<Result> {
  const { servers, latencyMs, load, transaction, workerCount, scale } = round;
  const name = `workers${++rounds}x`;
  const workers = fleet.nextWorkers(workerCount);
  const options = { transaction, ...(load.concurrency && { concurrency: load.concurrency }) };
  const [publisher] = await Promise.all([
    openInstance(servers),
    ...workers.map((worker) => worker.call('subscribe', { servers, name, options })),
  ]);
  const sent = new Map<string, number>();
  const handled: Handled[] = [];

  const sender =
    (prefix: string, handlerMsOf = () => 0): Send =>
    (number) => {
      const stream = `${prefix}-${number}`;
      const index = sent.get(stream) ?? 0;
      sent.set(stream, index + 1);
      const json: Sent = { stream, index, handlerMs: handlerMsOf(), sentMs: nowMs() };
      return publisher.ptk.publish(name, { stream, key: `${stream}-${index}`, json });
    };

  async function collect(): Promise<number> {
    const runs = (await Promise.all(workers.map((worker) => worker.call('takeHandled')))).flat();
    handled.push(...runs);
    return runs.length;
  }

  async function untilHandled(): Promise<void> {
    const total = sum([...sent.values()]);
    for (let idleMs = 0; handled.length < total; await sleep(pollMs)) {
      idleMs = (await collect()) > 0 ? 0 : idleMs + pollMs;
      if (idleMs > stallMs) throw new Error(`${name} stalled at ${handled.length} of ${total}`);
    }
    await sleep(settleMs - pollMs);
  }

  async function operations(): Promise<Result> {
    const publisherCalls = publisher.calls();
    const workerCalls = sum(await Promise.all(workers.map((worker) => worker.call('calls'))));
    const calls = { calls: publisherCalls + workerCalls, publisherCalls, workerCalls };
    if (servers.postgresUrl) return calls;
    const billed = await fleet.billed();
    const reads = billed.publisherReads + billed.workerReads;
    const writes = billed.publisherWrites + billed.workerWrites;
    return { ...calls, billed: reads + writes, reads, writes, ...billed };
  }

  // Opens the connections before the measurement.
  await concurrently(8 * workerCount, sender(`${name}-warm-up`));
  await untilHandled();
  const warmUpCount = handled.length;
  const before = await operations();
  const handlerMsOf = () => (load.handlerMs ?? 0) + handlerMsAt(latencyMs);
  await load.publish(sender(name, handlerMsOf), scale);
  await untilHandled();
  const after = await operations();
  await Promise.all([publisher.close(), ...workers.map((worker) => worker.call('close'))]);
  await collect();
  verify(sent, handled);

  const measured = handled.slice(warmUpCount);
  const perMessage = Object.entries(after).map(([operation, count]) => [
    operation,
    (count - (before[operation] ?? 0)) / measured.length,
  ]);
  return { ...timingOf(measured), ...Object.fromEntries(perMessage) };
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
