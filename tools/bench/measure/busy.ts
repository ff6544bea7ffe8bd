import { cpus } from 'node:os';

function timesMs(): { readonly idle: number; readonly all: number } {
  const times = cpus().map((cpu) => cpu.times);
  const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
  return {
    idle: sum(times.map(({ idle }) => idle)),
    all: sum(times.flatMap((one) => Object.values(one))),
  };
}

/** @returns a function that gives the CPU utilization of the whole machine since this call */
export function busySince(): () => number {
  const before = timesMs();
  return () => {
    const now = timesMs();
    return 1 - (now.idle - before.idle) / (now.all - before.all);
  };
}
