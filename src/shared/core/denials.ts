import { ToolkitError } from './errors.ts';
import { isDisabledApi, permissionDenied } from './grants.ts';
import type { Clock } from './ports.ts';

/**
 * How long a process avoids a topic or queue after a permission error. A new grant takes minutes to
 * apply.
 */
export const deniedMs = 300_000;

/** Whether an error, or its cause, says that this account lacks a permission. */
export const isPermissionDenied = (error: unknown): boolean =>
  [error, Object(error).cause].some((one) => Object(one).code === permissionDenied);

/** A process has left stored work alone, because its database may be a copy of another project's. */
export class HeldError extends ToolkitError {
  readonly resource: string;

  constructor(resource: string, message: string) {
    super('SERVICE_UNAVAILABLE', message);
    this.resource = resource;
  }
}

/** Held work has its own warning, and no role would release it. */
export const isHeld = (error: unknown): error is HeldError => error instanceof HeldError;

/** Whether another account, or another project, could do the work. A disabled API denies every account. */
export const lacksRole = (error: unknown): boolean =>
  isHeld(error) || (isPermissionDenied(error) && !isDisabledApi(error));

export type Denials = ReturnType<typeof createDenials>;

/**
 * The topics or queues that this process was denied. Their work belongs to another service that
 * shares the database.
 */
export function createDenials(clock: Pick<Clock, 'monotonicMs'>) {
  const untilMs = new Map<string, number>();
  const leftMs = (name: string) =>
    Math.max((untilMs.get(name) ?? Number.NEGATIVE_INFINITY) - clock.monotonicMs(), 0);
  const has = (name: string) => leftMs(name) > 0;
  return {
    has,
    leftMs,
    hasAny: () => [...untilMs.keys()].some(has),
    /** @returns whether this is the first denial of that name */
    add(name: string): boolean {
      const isFirst = !untilMs.has(name);
      untilMs.set(name, clock.monotonicMs() + deniedMs);
      return isFirst;
    },
  };
}
