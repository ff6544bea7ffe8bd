import {
  busyShare,
  type CallFrame,
  type CpuProfile,
  functionOf,
  selfTimes,
} from '../measure/cpu-profile.ts';
import { printTable } from '../measure/figures.ts';

const longestTable = 30;

/** Prints the CPU profile of a deployable or the emulator, grouped by component and by function. */
export function printProfile(name: string, profile: CpuProfile): void {
  console.log(`\n${name}: busy for ${Math.round(100 * busyShare(profile))} % of the time`);
  printTable([['self', 'part'], ...selfTimes(profile, partOf)]);
  printTable([
    ['self', 'function', 'where'],
    ...selfTimes(profile, functionOf).slice(0, longestTable),
  ]);
}

function partOf({ functionName, url }: CallFrame): readonly string[] {
  if (functionName === '(garbage collector)') return ['garbage collection'];
  if (/^node:(domain|internal\/(async|promise)_hooks)/.test(url))
    return ['Node: domain and its hooks'];
  if (url.startsWith('node:internal/modules/')) return ['Node: finding and compiling modules'];
  if (/\/dist\/deploy\/\w+\/ptk-clients\//.test(url)) return ['bundled clients'];
  if (url.startsWith('node:')) return ['Node'];
  if (/\/dist\/deploy\//.test(url)) return ['the deployable'];
  if (/\/dist\/src\//.test(url)) return ['the emulator'];
  return [/^.*\/node_modules\/((@[^/]+\/)?[^/]+)/.exec(url)?.[1] ?? 'native code'];
}
