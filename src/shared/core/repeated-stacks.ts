import { BoundedCache } from './bounded-cache.ts';
import type { Clock } from './ports.ts';

const repeatAfterMs = 60_000;
const rememberedStacks = 100;

/**
 * Returns a function that removes `stack_trace` from a log entry if the same kind of entry had that
 * stack in the last minute. Only the frames are compared, because an error's text often names its
 * message. The text of its causes is only in the stack, and moves to `causedBy`.
 */
export function createStackFilter(clock: Pick<Clock, 'nowMs'>) {
  const loggedAtMs = new BoundedCache<string, number>(rememberedStacks);
  return (kind: string, fields: object): object => {
    if (!('stack_trace' in fields)) return fields;
    const { stack_trace: stack, ...rest } = fields;
    const { error, code, causes } = Object(rest);
    const key = JSON.stringify([kind, error, code, causes, String(stack).match(/^\s+at .*/gm)]);
    const nowMs = clock.nowMs();
    if (Math.abs(nowMs - (loggedAtMs.get(key) ?? Number.NEGATIVE_INFINITY)) < repeatAfterMs) {
      const causedBy = String(stack).match(/(?<=^caused by ).*: .*/gm);
      return causedBy ? { ...rest, causedBy } : rest;
    }
    loggedAtMs.set(key, nowMs);
    return fields;
  };
}
