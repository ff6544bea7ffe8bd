import { flushCompileCache } from 'node:module';
import { serve } from '../connect/workers/child.ts';
import { nowMs } from '../connect/workers/instance.ts';
import { handlerWait } from '../measure/handler-time.ts';
import { printOwnProfile } from '../measure/own-profile.ts';
import { parts } from './parts.ts';
import type { Close, Target } from './side.ts';
import type { Call } from './timing.ts';

// A worker for one round, so that no side inherits the heap or the compiled code of another.

type Assignment = {
  readonly part: string;
  readonly row: string;
  readonly target: Target;
  readonly latencyMs: number;
  readonly env: Readonly<Record<string, string>>;
};

const calls: Call[] = [];
const rate = Promise.withResolvers<number>();
let usedUs = 0;
let close: Close | undefined;
let profile: Promise<void> | undefined;

function recordCall(ids: readonly number[]): void {
  const { user, system } = process.cpuUsage();
  calls.push({ ids, atMs: nowMs(), cpuUs: user + system - usedUs });
  usedUs = user + system;
}

const api = {
  async work({ part, row, target, latencyMs, env }: Assignment) {
    Object.assign(process.env, env);
    const onHandled = async (ids: readonly number[]) => {
      await handlerWait(latencyMs);
      recordCall(ids);
    };
    close = await parts[part]?.rows.find(({ name }) => name === row)?.side.work(target, onHandled);
  },
  takeCalls: () => calls.splice(0),
  startProfile(name: string) {
    profile ??= printOwnProfile(name, () => rate.promise);
  },
  printProfile(perSecond: number) {
    rate.resolve(perSecond);
    return profile;
  },
  async close() {
    await close?.();
    // Node would write the compile cache at exit, but this process is killed.
    flushCompileCache();
  },
};

export type WorkerApi = typeof api;
serve(api);
