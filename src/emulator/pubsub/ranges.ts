import { invalidArgument } from '../core/grpc.ts';

/** @throws INVALID_ARGUMENT that names the setting and its range */
export function within(
  what: string,
  value: number,
  [least, most]: readonly [number, number],
): void {
  if (!(value >= least && value <= most))
    throw invalidArgument(`${what} is ${value}; it must be from ${least} to ${most}`);
}
