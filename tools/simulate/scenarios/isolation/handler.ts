import type { Delivered } from '../../../../src/runtime/context/message.ts';
import { pause } from '../../../../src/shared/core/time.ts';
import type { Machine } from '../../engine/machine.ts';
import type { Call, Run } from './outcome.ts';
import { type Behaviour, defaultCallMs, delayMs, type Item, timeoutMs } from './plan.ts';
import type { World } from './run.ts';

export interface Aborting {
  readonly signal: AbortSignal;
}

/** @returns one result for each message */
export type BatchHandler = (
  messages: readonly Delivered[],
  context: Aborting,
) => Promise<unknown[]>;

/** What a message does in one call. */
type Act = Exclude<Behaviour, 'failsOnce' | 'failsThenHangs'>;

function durationMsOf(act: Act | undefined, item: Item | undefined): number {
  if (act === 'slow' || act === 'long') return item?.takesMs ?? defaultCallMs;
  if (act === 'interrupted') return 3_000;
  return act === 'hangs' ? 2 * timeoutMs : 0;
}

function actOf({ items, runs, isTroubled }: World, id: string): Act {
  if (items.get(id)?.behaviour === 'long') return 'long';
  const { behaviour = 'healthy', kills = 0 } = (isTroubled() && items.get(id)) || {};
  if (behaviour === 'healthy' || behaviour === 'slow') return behaviour;
  const earlier = runs.filter((run) => run.id === id);
  const had = (result: Run['result']) => earlier.some((run) => run.result === result);
  if (behaviour === 'waits') return had('postponed') ? 'healthy' : 'waits';
  if (behaviour === 'failsOnce') return had('failed') ? 'healthy' : 'fails';
  if (behaviour === 'failsThenHangs') return had('failed') ? 'hangs' : 'fails';
  return behaviour === 'interrupted' && earlier.length >= kills ? 'healthy' : behaviour;
}

/** If one message fails, hangs or crashes, its whole batch does. */
export function handlerOf(world: World, machine: Machine, place: number): BatchHandler {
  const { sinceMs, tell } = world;
  const { clock } = machine.system;
  const kill = () => world.strike({ kind: 'kill', place, forMs: 1_000 }, machine);
  return async (messages, { signal }) => {
    const ids = messages.map(({ key }) => key);
    const acts = ids.map((id) => actOf(world, id));
    const call: Call = { ids, machine, beganAtMs: sinceMs() };
    const runs = ids.map((id): Run => ({ id, call }));
    world.calls.push(call);
    world.runs.push(...runs);
    tell(() => `${machine.name}: begins ${ids.map((id, at) => `${id} (${acts[at]})`).join(', ')}`);
    const end = () => {
      call.endedAtMs ??= sinceMs();
    };
    const fail = () => {
      end();
      if (runs[0] && runs.length === 1) runs[0].result ??= 'failed';
    };
    if (acts.includes('fails')) {
      fail();
      throw new Error('the downstream service is down');
    }
    if (acts.includes('crashes')) kill();
    const aborted = Promise.withResolvers<void>();
    signal.addEventListener('abort', () => {
      if (call.endedAtMs === undefined) call.abortedAtMs = sinceMs();
      fail();
      aborted.resolve();
    });
    const worked = pause(
      clock,
      Math.max(...ids.map((id, at) => durationMsOf(acts[at], world.items.get(id)))),
    );
    await (acts.includes('long') ? Promise.race([worked, aborted.promise]) : worked);
    if (acts.includes('interrupted')) {
      kill();
      // A killed process must not continue past this point.
      await pause(clock, 0);
    }
    signal.throwIfAborted();
    end();
    // With a transaction, a postponed message rolls its batch back.
    const isRolledBack = world.plan.setup.transaction && acts.includes('waits');
    return runs.map((run, index) => {
      const waits = acts[index] === 'waits';
      if (waits || !isRolledBack) run.result = waits ? 'postponed' : 'done';
      return waits ? machine.library.retry({ delayMs }) : undefined;
    });
  };
}
