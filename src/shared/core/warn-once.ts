import { guardedLog } from './observers.ts';
import type { Log } from './ports.ts';

export type Warn = (text: string) => void;

/** Bounded, because the names in a warning may come from data. */
const maxWarnings = 100;
const warnedByLog = new WeakMap<object, Set<string>>();

const nodeWarnings: Pick<Log, 'warn'> = {
  warn: (_, text) => process.emitWarning(text, { code: 'PTK_IGNORED_OPTION' }),
};

/** Logs each distinct text once per log. Without a log, it emits a Node process warning. */
export function warnOnce(
  log: Pick<Log, 'warn'> | undefined,
  text: string,
  fields: object = {},
): void {
  const output = typeof log?.warn === 'function' ? guardedLog(log as Log) : nodeWarnings;
  const warned = warnedByLog.getOrInsertComputed(output, () => new Set());
  if (warned.has(text) || warned.size >= maxWarnings) return;
  warned.add(text);
  output.warn(fields, text);
}
