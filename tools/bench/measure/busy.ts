import { cpus } from 'node:os';

function timesMs(): { readonly idle: number; readonly all: number } {
  const times = cpus().map((cpu) => cpu.times);
  const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
  return {
    idle: sum(times.map(({ idle }) => idle)),
    all: sum(times.flatMap((one) => Object.values(one))),
  };
}

/**
 * @returns the share of all cores' time since this call in which they were not idle, whichever
 * process took it
 */
export function busySince(): () => number {
  const before = timesMs();
  return () => {
    const now = timesMs();
    return 1 - (now.idle - before.idle) / (now.all - before.all);
  };
}
